package storetest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// sharedCases cover semaphores and shared locks. Most reproduce a bug report of another
// lock system, which the comment names.
var sharedCases = []testCase{
	{"a semaphore admits its limit, or is reported as unsupported", func(t *test) {
		if t.NoSemaphores {
			_, err := t.claim(0, store.ClaimSpec{Limit: 2}).Acquire(t.context(), 0)
			if !errors.Is(err, store.ErrLimitUnsupported) {
				t.Errorf("Acquire = %v, want ErrLimitUnsupported", err)
			}
			t.wantFree(key)
			return
		}

		t.hold(0, 5)
		t.hold(1, 2)
		info := t.wantRefused(t.claim(2, store.ClaimSpec{Limit: 5})).LockInfo
		t.wantInfo(info, store.LockHeld, longTTL)
		if info.Limit != 2 || info.HolderCount != 2 {
			t.Errorf("got %d holders and limit %d, want 2 and 2", info.HolderCount, info.Limit)
		}
	}},
	{"a dead holder's permit is free when its own lease ends", func(t *test) { // redisson#2045
		t.needSemaphores()
		alive := t.hold(0, 2)
		t.wantGranted(t.claim(1, store.ClaimSpec{Limit: 2, TTL: shortTTL}))

		waiter := t.claim(2, store.ClaimSpec{Limit: 2, Waits: true})
		t.eventually("the waiter's grant", func() bool {
			t.renew(alive, longTTL, nil)
			return t.acquire(waiter).Fence > 0
		})
		t.wantHolders(alive, waiter)
	}},
	{"a departed waiter or a repeated request leaks no permit", func(t *test) { // curator#982
		t.needSemaphores()
		first := t.hold(0, 2)
		second := t.hold(0, 2)
		departed := t.enqueue(1, 2)
		next := t.enqueue(2, 2)

		t.release(first, 0, nil)
		t.release(departed, 0, nil)
		fence := t.wantGranted(next)
		t.release(second, 0, nil)
		if repeated := t.wantGranted(next); repeated != fence {
			t.Errorf("fence of the repeated request = %d, want %d", repeated, fence)
		}
		t.wantHolders(next, t.hold(0, 2))
	}},
	{"exactly the limit of many concurrent claims is granted", func(t *test) { // kazoo#213
		t.needSemaphores()
		if got := t.race(30, 4); got != 4 {
			t.Errorf("grants = %d, want 4", got)
		}
	}},
	{"all concurrent shared claims are granted", func(t *test) {
		if got := t.race(20, store.Shared); got != 20 {
			t.Errorf("grants = %d, want 20", got)
		}
	}},
	{"the lowest limit applies until its holder leaves", func(t *test) { // DistributedLock#78
		t.needSemaphores()
		old := t.hold(0, 3)
		t.hold(1, 5)
		t.hold(2, 5)
		waiters := []store.Claim{t.enqueue(0, 5), t.enqueue(1, 5), t.enqueue(2, 5)}
		sixth := t.enqueue(0, 5)

		t.release(old, 0, nil)
		for _, c := range waiters {
			t.wantGranted(c)
		}
		t.wantRefused(sixth)
	}},
	{"all free permits are granted at once", func(t *test) { // argo-workflows#4377
		t.needSemaphores()
		holders := []store.Claim{t.hold(0, 3), t.hold(1, 3), t.hold(2, 3)}
		var waiters []store.Claim
		for i := range 100 {
			waiters = append(waiters, t.enqueue(i%processes, 3))
		}

		for _, c := range holders {
			t.release(c, 0, nil)
		}
		t.wantRefused(waiters[3])
		for i := 2; i >= 0; i-- { // none depends on the waiter before it
			t.wantGranted(waiters[i])
		}
		t.wantHolders(waiters[:3]...)
	}},
	{"every admitted waiter is notified", func(t *test) {
		var notified sync.Map
		for _, s := range t.Stores {
			t.background(func(ctx context.Context) {
				s.Listen(ctx, store.EventHandler{
					Offered:    func(_ store.Key, token store.Token) { notified.Store(token, true) },
					Revalidate: func(string) {},
				})
			})
		}

		// Notifications are lost until the subscriptions are ready, so allow some retries.
		for range 10 {
			writer := t.hold(0, store.Exclusive)
			readers := []store.Claim{t.enqueue(0, store.Shared), t.enqueue(0, store.Shared), t.enqueue(1, store.Shared)}
			notified.Store(t.release(writer, 0, nil).Next, true)

			if verify.Poll(offerTimeout/2, pollInterval, func() bool { return containsAll(&notified, readers) }) {
				return
			}
			for _, c := range readers {
				t.leave(c)
			}
		}
		t.Error("some readers were not notified, want all")
	}},
	{"another process can adopt each grant", func(t *test) { // argo-workflows#10286
		var adopted []store.Claim
		for range 3 {
			c := t.claim(0, store.ClaimSpec{Limit: store.Shared})
			fence := t.wantGranted(c)
			adopted = append(adopted, t.claim(1, store.ClaimSpec{Limit: store.Shared, Token: c.Token(), Fence: fence}))
		}
		for _, c := range adopted {
			t.renew(c, 2*longTTL, nil)
		}
		other := t.hold(2, store.Shared)
		t.wantHolders(append(adopted, other)...)

		// On Redlock, the release can still be in flight to one server, and another can receive
		// its vote late. Those two would confirm a renewal, so wait until the grant is gone.
		t.release(t.claim(2, store.ClaimSpec{Token: adopted[1].Token()}), 0, nil) // without its limit
		t.wantHolders(adopted[0], adopted[2], other)
		t.wantLost(adopted[1])
		t.wantHeld(adopted[0])
		t.wantHeld(adopted[2])
	}},
	{"abandoned shared locks expire", func(t *test) { // redisson#4100
		// Just after a slower request, the record engine admits no reader while a renewal is late.
		const slowRequest = 750 * time.Millisecond

		var keys []store.Key
		var slowest time.Duration
		for i := range 20 {
			keys = append(keys, store.Key(fmt.Sprint("once/", i/2)))
			start := time.Now()
			result := t.acquire(t.claim(i%processes, store.ClaimSpec{Key: keys[i], Limit: store.Shared, TTL: shortTTL}))
			slowest = max(slowest, time.Since(start))

			mayBeWithheld := i%2 == 1 && slowest > slowRequest
			if result.Fence == 0 && !mayBeWithheld {
				t.Fatalf("Acquire = %+v, want a grant", result)
			}
		}
		for _, key := range keys {
			t.eventually("the lock to expire", func() bool { return t.inspect(key) == store.LockInfo{State: store.LockFree} })
		}
	}},
	{"later readers queue behind a writer", func(t *test) { // minio#2629
		first := t.hold(0, store.Shared)
		second := t.hold(1, store.Shared)
		writer := t.enqueue(2, store.Exclusive)
		later := t.enqueue(0, store.Shared)
		t.wantRefused(t.claim(1, store.ClaimSpec{Limit: store.Shared}))

		t.release(second, 0, nil)
		t.wantRefused(writer)
		t.release(first, 0, nil)
		t.wantRefused(later)
		t.wantGranted(writer)
		t.release(writer, 0, nil)
		t.wantGranted(later)
	}},
	{"a departing writer admits the readers behind it", func(t *test) {
		reader := t.hold(0, store.Shared)
		writer := t.enqueue(1, store.Exclusive)
		later := t.enqueue(2, store.Shared)

		t.leave(writer)
		t.wantGranted(later)
		t.wantHolders(reader, later)
	}},
	{"a short lease does not end a longer one", func(t *test) { // redisson#2144
		long := t.hold(0, store.Shared)
		short := t.claim(1, store.ClaimSpec{Limit: store.Shared, TTL: shortTTL})
		t.wantGranted(short)

		t.wantHolders(long)
		t.wantLost(short)
		t.wantRefused(t.claim(2, store.ClaimSpec{}))
		t.wantHeld(long)
	}},
	{"a released lease does not prolong a shorter one", func(t *test) {
		long := t.hold(0, store.Shared)
		t.wantGranted(t.claim(1, store.ClaimSpec{Limit: store.Shared, TTL: shortTTL}))
		t.release(long, 0, nil)

		writer := t.claim(2, store.ClaimSpec{Waits: true})
		t.eventually("the writer's grant", func() bool { return t.acquire(writer).Fence > 0 })
	}},
	{"a refused writer leaves its process's read lock intact", func(t *test) { // redisson#4796
		reader := t.hold(0, store.Shared)
		writer := t.claim(0, store.ClaimSpec{})
		t.wantRefused(writer)
		t.leave(writer)
		t.wantHeld(reader)
		t.wantHolders(reader)
	}},
	{"a minimum hold and another program's lock exclude readers", func(t *test) {
		t.release(t.hold(0, store.Exclusive), longTTL, nil)
		t.wantRefused(t.claim(1, store.ClaimSpec{Limit: store.Shared}))

		t.Put(key, foreignValue, longTTL)
		t.wantRefused(t.claim(1, store.ClaimSpec{Limit: store.Shared}))
	}},
	{"readers of a deleted lock do not return with the next reader", func(t *test) {
		old := t.hold(0, store.Shared)
		t.Put(key, foreignValue, shortTTL)

		next := t.claim(1, store.ClaimSpec{Limit: store.Shared, Waits: true})
		t.eventually("the next grant", func() bool { return t.acquire(next).Fence > 0 })
		t.wantLost(old)
	}},
	{"a broken permit stays occupied and keeps its limit", func(t *test) {
		t.needSemaphores()
		broken := t.hold(0, 2)
		other := t.hold(1, 5)
		t.breakGrant(broken)

		t.wantLost(broken)
		t.leave(broken)
		t.wantRefused(t.claim(2, store.ClaimSpec{Limit: 5}))
		t.release(other, 0, nil)
		t.hold(2, 5)
	}},
}

func (t *test) needSemaphores() {
	if t.NoSemaphores {
		t.Skip("the store has no semaphores")
	}
}

// hold acquires the lock with a new claim.
func (t *test) hold(process int, limit store.Limit) store.Claim {
	t.Helper()
	c := t.claim(process, store.ClaimSpec{Limit: limit})
	t.wantGranted(c)
	return c
}

// enqueue adds a new claim to the queue.
func (t *test) enqueue(process int, limit store.Limit) store.Claim {
	t.Helper()
	c := t.claim(process, store.ClaimSpec{Limit: limit, Waits: true})
	t.wantRefused(c)
	return c
}

// leave releases a claim that may or may not hold the lock.
func (t *test) leave(c store.Claim) {
	t.Helper()
	if _, err := c.Release(t.context(), 0); err != nil && !store.IsLoss(err) {
		t.Fatalf("Release = %v, want nil, ErrTaken or ErrGone", err)
	}
}

func (t *test) breakGrant(c store.Claim) {
	t.Helper()
	remaining, err := t.Stores[0].Break(t.context(), key, c.Token())
	if err != nil || remaining <= 0 {
		t.Fatalf("Break = %v, %v; want the remaining TTL", remaining, err)
	}
}

func (t *test) wantLost(c store.Claim) {
	t.Helper()
	if err := c.Renew(t.context(), store.Renewal{TTL: longTTL, Note: note}); !store.IsLoss(err) {
		t.Fatalf("Renew = %v, want ErrTaken or ErrGone", err)
	}
}

// race tries the lock with concurrent claims, and returns the number of grants. Their
// fencing tokens must differ.
func (t *test) race(claims int, limit store.Limit) int {
	var fences sync.Map
	var grants atomic.Int32
	var all sync.WaitGroup
	for i := range claims {
		all.Go(func() {
			result, err := t.claim(i%processes, store.ClaimSpec{Limit: limit}).Acquire(t.context(), 0)
			if err != nil {
				t.Errorf("Acquire = %v, want nil", err)
			}
			if result.Fence == 0 {
				return
			}

			grants.Add(1)
			if _, duplicate := fences.LoadOrStore(result.Fence, true); duplicate {
				t.Errorf("fence %d was granted twice, want once", result.Fence)
			}
		})
	}

	all.Wait()
	return int(grants.Load())
}

// background runs f until the case ends.
func (t *test) background(f func(context.Context)) {
	var running sync.WaitGroup
	running.Go(func() { f(t.Context()) })
	t.Cleanup(running.Wait)
}

func containsAll(tokens *sync.Map, claims []store.Claim) bool {
	for _, c := range claims {
		if _, ok := tokens.Load(c.Token()); !ok {
			return false
		}
	}
	return true
}
