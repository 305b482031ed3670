package record_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/record"
)

func withLimits(limits record.Limits) option {
	return func(c *record.Config, _ *link) { c.Limits = limits }
}

func withPingInterval(interval time.Duration) option {
	return func(c *record.Config, _ *link) { c.PingInterval = interval }
}

// countCalls counts the process's calls of the backend from now on.
func (p process) countCalls() *atomic.Int64 {
	calls := new(atomic.Int64)
	p.link.setInterceptor(func(_ context.Context, _ string, send func() error) error {
		calls.Add(1)
		return send()
	})
	return calls
}

// failCalls makes all of the process's calls fail from now on.
func (p process) failCalls(err error) {
	p.link.setInterceptor(func(context.Context, string, func() error) error { return err })
}

func hasReason(err error, reason store.Reason) bool {
	failure, ok := errors.AsType[*store.Error](err)
	return ok && failure.Reason == reason
}

func publicMessage(err error) string {
	if public, ok := errors.AsType[store.PublicError](err); ok {
		return public.PublicMessage()
	}
	return ""
}

// wantLimit checks that a claim is refused without an effect, and that the error names the limit.
func (w *world) wantLimit(c store.Claim, text string) {
	w.Helper()
	_, err := c.Acquire(w.Context(), 0)
	if !hasReason(err, store.ReasonLimit) || !store.IsCertain(err) || !strings.Contains(publicMessage(err), text) {
		w.Fatalf("Acquire = %v, want a certain refusal at the limit of %s", err, text)
	}
}

func TestSemaphoreAboveTheHolderLimitIsUnsupported(t *testing.T) {
	inEachWorld(t, func(w *world) {
		p := w.newProcess(withLimits(record.Limits{Holders: 3}))
		w.hold(p, store.ClaimSpec{Limit: 3})

		_, err := p.claim(store.ClaimSpec{Limit: 4}).Acquire(w.Context(), 0)
		if !errors.Is(err, store.ErrLimitUnsupported) || !strings.Contains(publicMessage(err), "3 holders") {
			w.Errorf("Acquire = %v, want ErrLimitUnsupported with the limit, because no retry can succeed", err)
		}
	})
}

func TestHolderLimitRefusesOnlyNewClaims(t *testing.T) {
	inEachWorld(t, func(w *world) {
		p := w.newProcess(withLimits(record.Limits{Holders: 2}))
		reader := store.ClaimSpec{Limit: store.Shared}
		first, _ := w.hold(p, reader)
		w.hold(p, reader)

		w.wantLimit(p.claim(reader), "2 holders")
		w.renew(first, nil)
		w.release(first, 0)
		w.hold(p, reader)
	})
}

func TestQueueLimitsRefuseOnlyNewWaiters(t *testing.T) {
	for text, limits := range map[string]record.Limits{
		"2 waiters":          {Waiters: 2},
		"2 waiting sidecars": {WaitingProcesses: 2},
	} {
		t.Run(text, func(t *testing.T) {
			inEachWorld(t, func(w *world) {
				limited := withLimits(limits)
				holder, _ := w.hold(w.newProcess(limited), store.ClaimSpec{})
				first := w.wait(w.newProcess(limited))
				w.wait(w.newProcess(limited))

				late := w.newProcess(limited)
				w.wantLimit(late.claim(store.ClaimSpec{Waits: true}), text)
				if got := w.wantRefused(late.claim(store.ClaimSpec{})); got.QueueLength != 2 {
					w.Errorf("queue length = %d, want 2", got.QueueLength)
				}

				w.release(holder, 0)
				w.wantGranted(first)
				w.wait(late)
			})
		})
	}
}

func TestFullRecordCanBeRenewedAndReleased(t *testing.T) {
	inEachWorld(t, func(w *world) {
		p := w.newProcess(withLimits(record.Limits{Bytes: 200}))
		holder, _ := w.hold(p, store.ClaimSpec{Note: strings.Repeat("n", 200)})

		w.wantLimit(p.claim(store.ClaimSpec{Waits: true}), "200 bytes")
		w.renew(holder, nil)
		w.release(holder, 0)
	})
}

func TestRateLimitCountsOnlyNewClaims(t *testing.T) {
	inEachWorld(t, func(w *world) {
		p := w.newProcess(withLimits(record.Limits{Rate: 10, Burst: 2}))
		holder, _ := w.hold(p, store.ClaimSpec{})
		waiter := w.wait(p)

		w.wantLimit(p.claim(store.ClaimSpec{}), "10 acquisitions per second")
		w.renew(holder, nil)
		w.wantRefused(waiter)

		time.Sleep(100 * time.Millisecond)
		w.hold(p, store.ClaimSpec{Key: "another"})
		w.wantLimit(p.claim(store.ClaimSpec{}), "10 acquisitions per second")
	})
}

func TestThrottledProcessOnlyRenewsAndReleases(t *testing.T) {
	for retryAfter, pause := range map[time.Duration]time.Duration{0: time.Second, 5 * time.Second: 5 * time.Second, day: time.Minute} {
		inWorld(t, twoClocks, func(w *world) {
			p := w.newProcess()
			holder, _ := w.hold(p, store.ClaimSpec{TTL: time.Hour})
			p.failCalls(record.Throttled(retryAfter))
			_, _ = p.Inspect(w.Context(), key)

			calls := p.countCalls()
			time.Sleep(pause - time.Millisecond)
			for name, err := range p.sendOptionalRequests(w.Context()) {
				if !hasReason(err, store.ReasonBusy) || !store.IsCertain(err) || calls.Load() > 0 {
					w.Errorf("Retry-After %v: %s = %v after %d calls, want busy after none", retryAfter, name, err, calls.Load())
				}
			}
			w.renew(holder, nil)
			w.release(holder, 0)

			time.Sleep(time.Millisecond)
			w.hold(p, store.ClaimSpec{})
		})
	}
}

// sendOptionalRequests returns the errors of the requests that no held lock depends on.
func (p process) sendOptionalRequests(ctx context.Context) map[string]error {
	errs := map[string]error{"Ping": p.Ping(ctx)}
	_, errs["Acquire"] = p.claim(store.ClaimSpec{Key: "another"}).Acquire(ctx, 0)
	_, errs["Inspect"] = p.Inspect(ctx, key)
	_, errs["Scan"] = p.Scan(ctx, "")
	_, errs["CleanUp"] = p.CleanUp(ctx)
	return errs
}

func TestPingIsReusedUntilARequestFails(t *testing.T) {
	inWorld(t, twoClocks, func(w *world) {
		p := w.newProcess(withPingInterval(time.Minute))
		calls := p.countCalls()
		for range 90 {
			if err := p.Ping(w.Context()); err != nil {
				w.Fatalf("Ping = %v, want nil", err)
			}
			time.Sleep(time.Second)
		}
		if got := calls.Load(); got != 2 {
			w.Errorf("90 s of probes made %d calls, want 2", got)
		}

		p.failCalls(&store.Error{Reason: store.ReasonUnavailable})
		_, _ = p.Inspect(w.Context(), key)
		for range 2 {
			if err := p.Ping(w.Context()); !hasReason(err, store.ReasonUnavailable) {
				w.Errorf("Ping after a failed request = %v, want the failure", err)
			}
		}
	})
}

func TestWaiterIsServedByPollingAlone(t *testing.T) {
	inEachWorld(t, func(w *world) {
		holder, fence := w.hold(w.newProcess(), store.ClaimSpec{TTL: time.Hour})
		first := w.wait(w.newProcess()) // neither process listens
		second := w.wait(w.newProcess())

		const pollInterval = 1500 * time.Millisecond
		for range 40 {
			time.Sleep(pollInterval)
			w.wantRefused(second)
			w.wantRefused(first)
		}

		w.release(holder, 0)
		time.Sleep(pollInterval)
		w.wantRefused(second)
		if got := w.wantGranted(first); got <= fence {
			w.Errorf("fence = %d, want more than %d", got, fence)
		}
	})
}

func TestStepOfTheOnlyClockRevalidatesLocks(t *testing.T) {
	inEachWorld(t, func(w *world) {
		p := w.newProcess()
		var revalidations atomic.Int64
		ctx, cancel := context.WithCancel(w.Context())
		defer cancel()
		go p.Listen(ctx, store.EventHandler{Revalidate: func(string) { revalidations.Add(1) }})
		holder, _ := w.hold(p, store.ClaimSpec{})

		time.Sleep(time.Second)
		p.link.skew = 10 * time.Second
		err := holder.Renew(w.Context(), store.Renewal{TTL: ttl})
		synctest.Wait()

		// With two clocks, a step of one ends no grant.
		matters := w.kind.config.Margin == 0
		if (err != nil) != matters || store.IsLoss(err) || (revalidations.Load() == 1) != matters {
			w.Errorf("Renew during the step = %v with %d revalidations; want a temporary failure and one revalidation: %v", err, revalidations.Load(), matters)
		}
		w.renew(holder, nil)
	})
}
