package record_test

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/record"
	"github.com/locksidecar/locksidecar/internal/testutil/recordtest"
)

func withProcessLimit(limit int) option {
	return func(c *record.Config, _ *link) { c.Limits.WaitingProcesses = limit }
}

func TestEveryWaitingSidecarLeadsInTurn(t *testing.T) {
	inEachWorld(t, func(w *world) {
		fleet := w.newFleet(101, withProcessLimit(30))
		leader := fleet[0].mustLock(ttl)
		var waits []*wait
		for _, s := range fleet[1:] {
			waits = append(waits, s.wait())
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(time.Minute)
		if got := len(w.records()[0].Queue); got != 30 {
			w.Errorf("waiters in the record = %d, want 30", got)
		}

		for i, next := range waits {
			leader.unlock()
			if leader = next.await(time.Second); leader == nil {
				w.Fatalf("waiter %d does not lead 1 s after the release", i)
			}
			time.Sleep(time.Second)
		}
	})
}

func TestDeadWaitersDelayTheNextLeaderOnce(t *testing.T) {
	for _, dead := range []int{1, 2, 20, 60} {
		t.Run(fmt.Sprint(dead), func(t *testing.T) {
			inEachWorld(t, func(w *world) {
				const live = 5
				fleet := w.newFleet(1+dead+live, withProcessLimit(30))
				leader := fleet[0].mustLock(ttl)
				var waits []*wait
				for _, s := range fleet[1:] {
					waits = append(waits, s.wait())
					time.Sleep(170 * time.Millisecond)
				}
				for _, s := range fleet[1 : 1+dead] {
					s.kill()
				}
				time.Sleep(5 * time.Second)

				leader.unlock()
				fleet[0].kill()
				limit := 7 * time.Second
				if dead == 1 {
					limit = 2100 * time.Millisecond
				}
				time.Sleep(limit)

				first := slices.IndexFunc(waits[dead:], (*wait).isGranted)
				if first < 0 || first > 0 && dead < 30 {
					w.Errorf("live waiter %d leads %v after the release, want the first", first, limit)
				}
			})
		})
	}
}

func TestRequestWithoutWaitPassesAQueueOfDeadWaiters(t *testing.T) {
	inEachWorld(t, func(w *world) {
		holder, _ := w.hold(w.newProcess(), store.ClaimSpec{})
		for range 20 {
			w.wait(w.newProcess())
		}
		w.release(holder, 0)

		time.Sleep(7 * time.Second)
		w.hold(w.newProcess(), store.ClaimSpec{})
	})
}

func TestRequestWithoutWaitGetsALockThatNoWaiterTookAtItsExpiry(t *testing.T) {
	inEachWorld(t, func(w *world) {
		w.hold(w.newProcess(), store.ClaimSpec{})
		w.wait(w.newProcess())
		w.wait(w.newProcess())

		time.Sleep(ttl + margin + 10*time.Second)
		w.hold(w.newProcess(), store.ClaimSpec{})
	})
}

func TestRequestWithoutWaitOvertakesNoWaiterRightAfterAnExpiry(t *testing.T) {
	inEachWorld(t, func(w *world) {
		w.hold(w.newProcess(), store.ClaimSpec{})
		waiter := w.wait(w.newProcess())

		time.Sleep(ttl + w.kind.config.Margin + 3*time.Second)
		w.wantRefused(w.newProcess().claim(store.ClaimSpec{}))
		w.wantGranted(waiter)
	})
}

func TestWaiterWhoseDepartureFailedGetsNoOffer(t *testing.T) {
	inEachWorld(t, func(w *world) {
		holder, _ := w.hold(w.newProcess(), store.ClaimSpec{})
		p := w.newProcess()
		departed := w.wait(p)

		p.link.setInterceptor(func(context.Context, string, func() error) error {
			return &store.Error{Reason: store.ReasonUnavailable, Certain: true}
		})
		if _, err := departed.Release(w.Context(), 0); !store.IsCertain(err) {
			w.Fatalf("Release = %v, want a failure", err)
		}
		p.link.setInterceptor(nil)

		next := w.wait(p)
		w.release(holder, 0)
		w.wantGranted(next)
	})
}

func TestStandbyHardlyWrites(t *testing.T) {
	inEachWorld(t, func(w *world) {
		fleet := w.newFleet(2)
		fleet[0].mustLock(ttl)
		writesIn := func(period time.Duration) int64 {
			before := w.records()[0].Version
			time.Sleep(period)
			return w.records()[0].Version - before
		}

		alone := writesIn(time.Hour)
		standby := fleet[1].wait()
		if got := writesIn(time.Hour); got > alone*11/10 || standby.hasEnded() {
			w.Errorf("writes with a standby = %d (its wait has ended: %v), want at most 1.1 times %d", got, standby.hasEnded(), alone)
		}
	})
}

func TestSlowStoreEndsNoLock(t *testing.T) {
	for _, latency := range []time.Duration{1600 * time.Millisecond, 3100 * time.Millisecond, 5 * time.Second} {
		t.Run(latency.String(), func(t *testing.T) {
			inEachWorld(t, func(w *world) {
				fleet := w.newFleet(5)
				leader := fleet[0].mustLock(ttl)
				standbys := []*wait{fleet[1].wait(), fleet[2].wait(), fleet[3].wait()}
				time.Sleep(time.Second)

				for _, s := range fleet {
					s.link.setInterceptor(delayBy(latency))
				}
				time.Sleep(20 * time.Minute)
				if !leader.isHeld() {
					w.Fatal("the leader has lost its lock")
				}
				if _, err := recordtest.Lock(w.Context(), fleet[4].Locker, "free", ttl, time.Minute); err != nil {
					w.Errorf("Acquire of a free lock with a long wait = %v, want nil", err)
				}

				_ = recordtest.Unlock(fleet[0].Locker, leader.status) // it may be confirmed later
				time.Sleep(time.Minute)
				if !slices.ContainsFunc(standbys, (*wait).isGranted) {
					w.Error("no standby leads a minute after the release")
				}
			})
		})
	}
}

func TestSlowWritesEndNoLock(t *testing.T) {
	inEachWorld(t, func(w *world) {
		fleet := w.newFleet(6)
		leader := fleet[0].mustLock(ttl)
		for _, s := range fleet[1:] {
			s.wait()
		}

		for _, s := range fleet {
			s.link.setInterceptor(func(ctx context.Context, method string, send func() error) error {
				if method == "Load" {
					return send()
				}
				return delayBy(5*time.Second)(ctx, method, send)
			})
		}
		time.Sleep(20 * time.Minute)
		if !leader.isHeld() {
			w.Error("the leader has lost its lock")
		}
	})
}

func TestSlowPingIsReused(t *testing.T) {
	inWorld(t, oneClock, func(w *world) {
		p := w.newProcess()
		p.link.setInterceptor(delayBy(5 * time.Second))
		var took []time.Duration
		for _, pause := range []time.Duration{19 * time.Second, time.Second, 0} {
			start := time.Now()
			if err := p.Ping(w.Context()); err != nil {
				w.Fatalf("Ping = %v, want nil", err)
			}
			took = append(took, time.Since(start))
			time.Sleep(pause)
		}
		if want := []time.Duration{5 * time.Second, 0, 5 * time.Second}; !slices.Equal(took, want) {
			w.Errorf("the pings took %v, want %v", took, want)
		}
	})
}

func TestContendersDoNotDelayRenewals(t *testing.T) {
	contend(t, 300*time.Millisecond, 5*time.Second)
}

func TestContendersOnASlowStoreEndNoLock(t *testing.T) {
	contend(t, 1500*time.Millisecond, ttl/2)
}

// contend lets 36 clients keep joining and leaving a queue, and checks how late renewals are.
func contend(t *testing.T, latency, maxDelay time.Duration) {
	inEachWorld(t, func(w *world) {
		fleet := w.newFleet(13)
		leader := fleet[0].mustLock(ttl)
		for i, s := range fleet {
			s.link.setInterceptor(delayBy(latency * time.Duration(36-i) / 30)) // the leader is the slowest
		}

		ctx, stop := context.WithCancel(w.Context())
		var contenders sync.WaitGroup
		var tries atomic.Int64
		random := rand.New(rand.NewPCG(1, 2))
		for _, s := range slices.Repeat(fleet[1:], 3) {
			time.Sleep(time.Duration(random.Int64N(int64(30 * time.Millisecond))))
			contenders.Go(func() {
				for ctx.Err() == nil {
					next := time.After(500 * time.Millisecond)
					_, _ = recordtest.Lock(ctx, s.Locker, key, ttl, 500*time.Millisecond) // the lock is held
					tries.Add(1)
					<-next
				}
			})
		}

		longest := time.Duration(0)
		for range 650 {
			time.Sleep(100 * time.Millisecond)
			until := w.records()[0].Holders[0].Until
			longest = max(longest, time.Since(time.UnixMicro(until.End-until.For)))
		}
		stop()
		contenders.Wait()

		if longest > ttl/3+maxDelay || !leader.isHeld() || tries.Load() < 300 {
			w.Errorf("renewals were up to %v apart beside %d tries, want at most %v beside at least 300", longest, tries.Load(), ttl/3+maxDelay)
		}
	})
}

func TestRecordDoesNotGrowWithTheWaitersOfASidecar(t *testing.T) {
	inEachWorld(t, func(w *world) {
		const waiters = 200
		fleet := w.newFleet(4)
		holder := fleet[0].mustLock(ttl)
		random := rand.New(rand.NewPCG(3, 4))
		var waits []*wait
		for range waiters {
			waits = append(waits, fleet[random.IntN(len(fleet))].wait())
			time.Sleep(time.Millisecond)
		}

		if got := len(w.records()[0].Queue); got > 16 {
			w.Errorf("waiters in the record = %d, want at most 16", got)
		}
		if info, err := w.newProcess().Inspect(w.Context(), key); info.QueueLength != waiters {
			w.Errorf("Inspect = a queue of %d, %v; want %d", info.QueueLength, err, waiters)
		}
		for i, next := range waits {
			holder.unlock()
			if holder = next.await(time.Millisecond); holder == nil {
				w.Fatalf("waiter %d did not get the lock in its turn", i)
			}
		}
	})
}

func TestReaderDoesNotOvertakeAWriterBehindManyReaders(t *testing.T) {
	inEachWorld(t, func(w *world) {
		busy, other := w.newProcess(), w.newProcess()
		holder, _ := w.hold(w.newProcess(), store.ClaimSpec{})
		var readers []store.Claim
		for range 10 {
			readers = append(readers, busy.claim(store.ClaimSpec{Waits: true, Limit: store.Shared}))
			w.wantRefused(readers[len(readers)-1])
		}
		writer := w.wait(busy)
		late := other.claim(store.ClaimSpec{Waits: true, Limit: store.Shared})
		if got := w.wantRefused(late).Ahead; got != 11 {
			w.Errorf("Ahead = %d, want 11", got)
		}

		w.release(holder, 0)
		w.wantRefused(late)
		for _, r := range readers {
			w.wantGranted(r)
		}
		for _, r := range readers {
			w.release(r, 0)
		}
		w.wantGranted(writer)
	})
}

func TestThrottledWatchAffectsNoRequest(t *testing.T) {
	inEachWorld(t, func(w *world) {
		fleet := w.newFleet(2)
		var watches atomic.Int32
		fleet[1].link.refuseWatch = func() error {
			watches.Add(1)
			return record.Throttled(10 * time.Second)
		}
		leader := fleet[0].mustLock(ttl)
		standby := fleet[1].wait()

		for i := range 25 {
			time.Sleep(time.Second)
			if _, err := recordtest.Lock(w.Context(), fleet[1].Locker, store.Key(fmt.Sprint("other/", i)), ttl, 0); err != nil {
				w.Fatalf("Acquire of another key = %v, want nil", err)
			}
		}
		if got := watches.Load(); got != 3 {
			w.Errorf("watches in 25 s = %d, want one for each Retry-After of 10 s", got)
		}
		leader.unlock()
		if standby.await(2*time.Second) == nil {
			w.Error("the standby did not find the free lock by polling")
		}
	})
}

func TestTokenRisesAfterCleanupIfAServerClockIsBehind(t *testing.T) {
	inWorld(t, twoClocks, func(w *world) {
		first := w.newProcess()
		c, before := w.hold(first, store.ClaimSpec{})
		w.release(c, 0)
		time.Sleep(record.DefaultRetention + time.Minute)
		synctest.Wait()
		if _, err := first.CleanUp(w.Context()); err != nil || len(w.records()) > 0 {
			w.Fatalf("CleanUp = %v and left %d records, want none", err, len(w.records()))
		}

		if _, after := w.hold(w.newProcess(withSkew(0, -20*time.Minute)), store.ClaimSpec{}); after <= before {
			w.Errorf("fencing token = %d, want more than %d", after, before)
		}
	})
}

func TestTooManyDoneRecordsCauseAWarning(t *testing.T) {
	for name, test := range map[string]struct {
		interval, keep time.Duration
		warnings       int
	}{
		"a message per second, kept for a day":   {time.Second, day, 1},
		"a message per second, kept for an hour": {time.Second, time.Hour, 0},
		"an hourly job, kept for a year":         {time.Hour, 365 * day, 0},
	} {
		inWorld(t, twoClocks, func(w *world) {
			var log strings.Builder
			p := w.newProcess(func(c *record.Config, _ *link) {
				c.Limits.DoneRecords = 10_000
				c.Log = slog.New(slog.NewTextHandler(&log, nil))
			})
			for i := range 500 {
				c, _ := w.hold(p, store.ClaimSpec{Key: store.Key(fmt.Sprint("message@", i))})
				w.release(c, test.keep)
				time.Sleep(test.interval)
			}
			if got := strings.Count(log.String(), "budget=10000"); got != test.warnings {
				w.Errorf("%s: warnings = %d, want %d", name, got, test.warnings)
			}
		})
	}
}
