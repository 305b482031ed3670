package record_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/record"
	"github.com/locksidecar/locksidecar/internal/testutil/lockertest"
	"github.com/locksidecar/locksidecar/internal/testutil/storetest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// unreliable fails, delays or duplicates a share of the requests.
func (w *world) unreliable(seed uint64, counts *lockertest.Counts) interceptor {
	var mu sync.Mutex
	var late sync.WaitGroup
	w.Cleanup(late.Wait)
	r := rand.New(rand.NewPCG(seed, 1))

	return func(_ context.Context, _ string, send func() error) error {
		mu.Lock()
		fault := r.IntN(20)
		delay := time.Duration(r.IntN(3000)) * time.Millisecond
		mu.Unlock()

		sendLate := func() {
			time.Sleep(delay)
			_ = send()
		}
		time.Sleep(delay / 100)
		switch fault {
		case 0:
			counts.Add("lost_request")
		case 1:
			counts.Add("lost_response")
			_ = send()
		case 2:
			counts.Add("late_request")
			late.Go(sendLate)
		case 3:
			counts.Add("repeated_request")
			defer late.Go(sendLate)
			return send()
		default:
			return send()
		}
		return &store.Error{Reason: store.ReasonBroken}
	}
}

// takeTurn acquires the lock, relies on it for at most its TTL, and usually releases it.
func takeTurn(ctx context.Context, p process, worker string, r *rand.Rand, history *storetest.History, counts *lockertest.Counts) {
	const ttl = 2 * time.Second
	c := p.claim(store.ClaimSpec{TTL: ttl, Waits: r.IntN(3) > 0})
	granted := false
	for range 20 {
		sent := bootTime()
		if result, _ := c.Acquire(ctx, 0); result.Fence > 0 && bootTime() < sent.Add(ttl) {
			granted = true
			counts.Add("granted")
			end := history.Begin(key, worker, result.Fence, bootTime())
			time.Sleep(time.Duration(r.IntN(1500)) * time.Millisecond)
			if renewed := bootTime(); c.Renew(ctx, store.Renewal{TTL: ttl}) == nil {
				counts.Add("renewed")
				sent = renewed
			}
			time.Sleep(time.Duration(r.IntN(3000)) * time.Millisecond)
			end(min(bootTime(), sent.Add(ttl)))
			break
		}
		time.Sleep(300 * time.Millisecond)
	}
	if r.IntN(5) > 0 {
		if _, err := c.Release(ctx, 0); granted && err == nil {
			counts.Add("released")
		}
	}
}

func TestHoldsNeverOverlapUnderFaultsAndOneWrongClock(t *testing.T) {
	skews := []option{withSkew(0, 0), withSkew(time.Hour, 0), withSkew(-time.Hour, 0), withSkew(0, time.Hour), withSkew(0, -time.Hour)}
	var runs, released int
	for seed := range uint64(10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inEachWorld(t, func(w *world) {
				skew := skews[seed%5]
				if w.kind.config.Margin == 0 {
					skew = skews[seed%3] // the store's only clock must be right
				}

				var history storetest.History
				var counts lockertest.Counts
				var workers sync.WaitGroup
				for i, p := range []process{w.newProcess(skew), w.newProcess(), w.newProcess()} {
					p.link.setInterceptor(w.unreliable(seed*3+uint64(i), &counts))
					for j := range 2 {
						r := rand.New(rand.NewPCG(seed, uint64(2*i+j)))
						workers.Go(func() {
							for range 15 {
								takeTurn(w.Context(), p, fmt.Sprint(i, "/", j), r, &history, &counts)
							}
						})
					}
				}
				workers.Wait()
				verify.AtLeast(w, "hand-overs", history.Check(w), 8)
				counts.WantAtLeast(w, map[string]int{
					"granted": 10, "renewed": 5,
					"lost_request": 40, "lost_response": 40, "late_request": 40, "repeated_request": 40,
				})
				runs++
				released += counts.Get("released")
			})
		})
	}

	// Many holds expire or are abandoned, so a single run can have very few releases.
	verify.AtLeast(t, "confirmed releases", released, 3*runs)
}

func TestMinimumHoldOutlastsCleanupAndOneWrongClock(t *testing.T) {
	inWorld(t, twoClocks, func(w *world) {
		c, _ := w.hold(w.newProcess(), store.ClaimSpec{})
		w.release(c, 366*day)
		time.Sleep(366*day - time.Minute)

		for _, skew := range []option{withSkew(0, 0), withSkew(time.Hour, 0), withSkew(0, time.Hour)} {
			p := w.newProcess(skew)
			if deleted, err := p.CleanUp(w.Context()); deleted != 0 || err != nil {
				w.Errorf("CleanUp = %d, %v; want 0, nil", deleted, err)
			}
			w.wantRefused(p.claim(store.ClaimSpec{}))
		}

		time.Sleep(10 * time.Minute)
		w.hold(w.newProcess(), store.ClaimSpec{Key: "another"}) // a first write starts a cleanup
		if got := w.records(); len(got) != 1 || got[0].Key != "another" {
			w.Errorf("records after the minimum hold = %+v, want only the new one", got)
		}
	})
}

func TestMinimumHoldIsNotConfirmedAfterPlainRelease(t *testing.T) {
	inEachWorld(t, func(w *world) {
		c, _ := w.hold(w.newProcess(), store.ClaimSpec{})
		w.release(c, 0)
		if _, err := c.Release(w.Context(), day); !errors.Is(err, store.ErrGone) {
			w.Errorf("Release with a minimum hold = %v, want ErrGone", err)
		}
	})
}

func TestGuardBlocksOnlyConflictingGrants(t *testing.T) {
	inWorld(t, oneClock, func(w *world) {
		reader, fence := w.hold(w.newProcess(), store.ClaimSpec{Limit: store.Shared})
		commit, _ := w.backend.Guard(key, fence)
		w.release(reader, 0)

		other, _ := w.hold(w.newProcess(), store.ClaimSpec{Limit: store.Shared})
		writer := w.wait(w.newProcess())
		w.renew(other, nil)
		w.release(other, 0)
		if got := w.wantRefused(writer); !got.Guarded {
			w.Errorf("Acquire = %+v, want Guarded", got)
		}
		commit()
		w.wantGranted(writer)
	})
}

func TestFormatVersion1(t *testing.T) {
	const stored = `{"v":1,"key":"a/lock","seq":3,"written":10,"writer":"p","fence":9,"released":"r",` +
		`"holders":[{"token":"h","process":"p","limit":2,"until":{"for":5,"end":15,"latest":16,"wall":17},"fence":9,"since":8,"note":"<n>","ended":"broken"}],` +
		`"former":[{"token":"r","until":{"for":1,"end":2},"fence":7}],"queue":[{"t":"w","p":"q","n":4,"l":2}],` +
		`"alive":{"q":{"for":5,"end":15}},"notify":["q"],"watched":{"for":1,"end":11}}`

	r, err := record.Decode([]byte(stored), key)
	if got := string(record.Encode(&r)); got != stored || err != nil {
		t.Errorf("after a round trip: %s, %v\nwant %s", got, err, stored)
	}
}

func TestUnreadableRecordGrantsNothing(t *testing.T) {
	for _, data := range []string{
		``, `null`, `[]`, `{"v":2,"key":"a/lock"}`, `{"v":1,"key":"other"}`, `{"v":1,"key":"a/lock","fence":-1}`,
		`{"v":1,"key":"a/lock","fence":9007199254740991}`, `{"v":1,"key":"a/lock","holders":[{}]}`,
	} {
		inWorld(t, twoClocks, func(w *world) {
			w.backend.Overwrite(key, []byte(data))
			if _, err := w.newProcess().claim(store.ClaimSpec{}).Acquire(w.Context(), 0); !errors.Is(err, store.ErrKeyConflict) {
				w.Errorf("Acquire on %q = %v, want ErrKeyConflict", data, err)
			}
		})
	}
}

// A waiter retries an uncertain failure until its wait ends, which would hide a missing permission.
func TestFailureToJoinIsCertainOnlyIfNoAppendCanTakeEffect(t *testing.T) {
	denied := &store.Error{Reason: store.ReasonAuthFailed, Certain: true}
	broken := &store.Error{Reason: store.ReasonBroken}
	hangs := errors.New("no response")

	for name, test := range map[string]struct {
		appends []error
		certain bool
	}{
		"denied":                 {[]error{denied}, true},
		"throttled":              {[]error{record.Throttled(time.Second)}, true},
		"denied after conflict":  {[]error{record.ErrConflict, denied}, true},
		"broken":                 {[]error{broken}, false},
		"denied after a timeout": {[]error{hangs, denied}, false},
	} {
		inWorld(t, twoClocks, func(w *world) {
			w.hold(w.newProcess(), store.ClaimSpec{TTL: time.Hour})
			w.wait(w.newProcess())

			remaining := test.appends
			late := w.newProcess()
			late.link.setInterceptor(func(ctx context.Context, method string, send func() error) error {
				if method != "Append" {
					return send()
				}
				err := remaining[0]
				remaining = remaining[1:]
				if err == hangs {
					<-ctx.Done()
				}
				return err
			})

			_, err := late.claim(store.ClaimSpec{Waits: true}).Acquire(w.Context(), 0)
			if err == nil || store.IsCertain(err) != test.certain {
				w.Errorf("%s: Acquire = %v with certain = %v, want an error with certain = %v", name, err, store.IsCertain(err), test.certain)
			}
		})
	}
}
