package storetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

const (
	offerTimeout   = 2 * time.Second // for a waiter to accept an offered lock
	processTimeout = 7 * time.Second // every store skips a process that has not polled for this long
)

// queueCases cover claims that wait.
var queueCases = []testCase{
	{"release hands the lock over in FIFO order across processes", func(t *test) {
		order := []int{1, 0, 0, 2, 1, 1, 0}
		holder, last := t.newHolder(0)
		var queue []store.Claim
		for ahead, process := range order {
			c := t.claim(process, store.ClaimSpec{Waits: true})
			if s := t.wantRefused(c); s.Ahead != ahead || s.QueueLength != ahead+1 {
				t.Errorf("got %d ahead in a queue of %d, want %d and %d", s.Ahead, s.QueueLength, ahead, ahead+1)
			}
			queue = append(queue, c)
		}

		for i, next := range queue {
			same := i > 0 && order[i-1] == order[i]
			r := t.release(holder, 0, nil)
			if same != (r.Next == next.Token()) || !same && r != (store.ReleaseResult{}) {
				t.Fatalf("waiter %d: Release returned a successor = %v, want %v", i, r.Next != store.Token{}, same)
			}
			if r.Fence > 0 {
				t.wantTTL(longTTL)
			}
			t.wantRefused(t.claim(0, store.ClaimSpec{}))
			for ahead, other := range queue[i+1:] {
				if s := t.wantRefused(other); s.Ahead != ahead {
					t.Errorf("waiter %d: Ahead = %d, want %d", i+1+ahead, s.Ahead, ahead)
				}
			}

			fence := t.wantGranted(next)
			if fence <= last || r.Fence > 0 && fence != r.Fence {
				t.Errorf("waiter %d: fence = %d, want more than %d and, if not 0, the handover's %d", i, fence, last, r.Fence)
			}
			t.wantInfo(t.inspect(key), store.LockHeld, longTTL)
			holder = next
			last = fence
		}
		t.release(holder, 0, nil)
		t.wantFree(key)
	}},
	{"a handover within a process respects the minimum fence", func(t *test) {
		for _, limit := range []store.Limit{store.Exclusive, store.Shared} {
			var minFence store.Fence
			holder := t.claim(0, store.ClaimSpec{MinFence: func() store.Fence { return minFence }})
			minFence = t.wantGranted(holder) + fencesPerDay
			next := t.claim(0, store.ClaimSpec{Waits: true, Limit: limit})
			t.wantRefused(next)

			fence := t.release(holder, 0, nil).Fence
			if fence == 0 {
				fence = t.awaitGrant(next, minFence)
			}
			if fence < minFence {
				t.Errorf("limit %d: fence = %d, want at least %d", limit.Capacity(), fence, minFence)
			}
			t.release(next, 0, nil)
		}
	}},
	{"only the waiter's process is notified of an offer", func(t *test) {
		type offer struct {
			process int
			key     store.Key
			token   store.Token
		}
		offers := make(chan offer, 100)
		ctx, cancel := context.WithCancel(t.Context())
		var listeners sync.WaitGroup
		defer listeners.Wait()
		defer cancel()
		for i, s := range t.Stores {
			listeners.Go(func() {
				s.Listen(ctx, store.EventHandler{
					Offered:    func(k store.Key, to store.Token) { offers <- offer{i, k, to} },
					Revalidate: func(string) {},
				})
			})
		}

		received := 0
		pending := make(map[offer]bool)                   // an offer can arrive after its round has timed out
		t.eventually("three notifications", func() bool { // some are lost until the subscription is ready
			holder, _ := t.newHolder(0)
			c := t.newWaiter(1)
			pending[offer{1, key, c.Token()}] = true
			t.release(holder, 0, nil)
			select {
			case got := <-offers:
				if !pending[got] {
					t.Errorf("got process %d, key %q, matching token %v; want 1, %q, true",
						got.process, got.key, got.token == c.Token(), key)
				}
				delete(pending, got)
				received++
			case <-time.After(offerTimeout / 4):
			}
			_, _ = c.Release(t.context(), 0)
			return received == 3
		})
	}},
	{"a process that ignores an offer delays the queue only once", func(t *test) {
		holder, _ := t.newHolder(0)
		late := t.newWaiter(1)
		next := t.newWaiter(2)
		behind := t.newWaiter(1)
		last := t.newWaiter(0)

		t.release(holder, 0, nil)
		t.wantRefused(next)
		t.abandon(1)
		if remaining := t.inspect(key).ExpiresIn; remaining > offerTimeout && !t.Durable {
			t.Errorf("offer expires in %v, want at most %v", remaining, offerTimeout)
		}
		t.eventually("the next grant", func() bool { return t.acquire(last).Fence > 0 || t.acquire(next).Fence > 0 })
		t.wantHeld(next)
		t.release(next, 0, nil)
		t.wantGranted(last)

		if t.Durable {
			return
		}
		newer := t.newWaiter(2)
		for ahead, c := range []store.Claim{late, behind, newer} { // skipped waiters regain their positions
			t.wantRefused(behind)
			if s := t.wantRefused(c); s.Ahead != ahead {
				t.Errorf("Ahead = %d, want %d", s.Ahead, ahead)
			}
		}
		t.release(last, 0, nil)
		t.wantGranted(late)
	}},
	{"waiters of a process that stopped polling are skipped", func(t *test) {
		holder, _ := t.newHolder(0)
		t.newWaiter(1)
		t.newWaiter(1)
		c := t.claim(2, store.ClaimSpec{TTL: shortTTL, Waits: true})
		t.wantRefused(c)
		t.newWaiter(1)
		t.abandon(1)

		for range processTimeout / time.Second {
			time.Sleep(time.Second)
			t.wantRefused(c)
		}
		t.release(holder, 0, nil)
		t.eventually("the live waiter's grant", func() bool { return t.acquire(c).Fence > 0 })
		if n := t.inspect(key).QueueLength; n > 1 {
			t.Errorf("QueueLength = %d, want at most 1", n)
		}
		t.awaitExpiry(c)
		t.newHolder(0)
	}},
	{"release removes a queue entry or passes an offer on", func(t *test) {
		holder, _ := t.newHolder(0)
		a := t.newWaiter(1)
		b := t.newWaiter(1)
		c := t.newWaiter(1)
		d := t.newWaiter(2)

		t.release(a, 0, store.ErrTaken)
		if s := t.wantRefused(b); s.Ahead != 0 || s.QueueLength != 3 {
			t.Errorf("got %d ahead in a queue of %d, want 0 and 3", s.Ahead, s.QueueLength)
		}
		t.release(holder, 0, nil)
		t.wantRefused(d)
		if r := t.release(b, 0, nil); r.Next != c.Token() {
			t.Error("Release returned no or another successor, want the next waiter of the process")
		}
		t.release(c, 0, nil)
		t.release(d, 0, nil)
		t.wantFree(key)
	}},
	{"an expired lock goes to the first waiter, whichever claim polls", func(t *test) {
		for _, waits := range []bool{false, true} {
			round := 0
			t.within(time.Minute, "a round without a stall", func() bool {
				round++
				return t.expireBeforeWaiters(store.Key(fmt.Sprint(waits, "/", round)), waits)
			})
		}
	}},
	{"the first waiter is granted after a minimum hold or a break", func(t *test) {
		holder, _ := t.newHolder(0)
		first := t.newWaiter(0)
		second := t.newWaiter(1)
		if r := t.release(holder, shortTTL, nil); r != (store.ReleaseResult{}) {
			t.Errorf("Release = %+v, want no handover", r)
		}
		t.eventually("the minimum hold to end", func() bool { return t.acquire(second).Fence > 0 || t.acquire(first).Fence > 0 })
		t.wantHeld(first)
		t.release(first, 0, nil)
		t.wantGranted(second)

		t.release(second, 0, nil)
		holder = t.claim(0, store.ClaimSpec{TTL: offerTimeout})
		t.wantGranted(holder)
		first = t.newWaiter(0)
		second = t.newWaiter(1)
		if _, err := t.Stores[2].Break(t.context(), key, holder.Token()); err != nil {
			t.Fatal(err)
		}
		t.eventually("the broken lease to expire", func() bool { return t.acquire(second).Fence > 0 || t.acquire(first).Fence > 0 })
		t.wantHeld(first)
	}},
	{"each waiter that becomes first is notified of a minimum hold", func(t *test) {
		var notified sync.Map // of tokens
		ctx, cancel := context.WithCancel(t.Context())
		var listeners sync.WaitGroup
		defer listeners.Wait()
		defer cancel()
		for _, s := range t.Stores[1:] {
			listeners.Go(func() {
				s.Listen(ctx, store.EventHandler{
					Offered:    func(_ store.Key, to store.Token) { notified.Store(to, true) },
					Revalidate: func(string) {},
				})
			})
		}

		// A store can lose notifications while it connects, so one complete round is enough.
		for round := range 10 {
			spec := store.ClaimSpec{Key: store.Key(fmt.Sprint("round/", round))}
			leaving := t.claim(0, spec)
			t.wantGranted(leaving)

			spec.Waits = true
			waiters := []store.Claim{t.claim(1, spec), t.claim(2, spec)}
			for _, c := range waiters {
				t.wantRefused(c)
			}

			t.release(leaving, longTTL, nil)
			complete := true
			for _, c := range waiters {
				complete = complete && verify.Poll(offerTimeout/2, pollInterval, func() bool {
					_, ok := notified.Load(c.Token())
					return ok
				})
				t.wantInfo(t.wantRefused(c).LockInfo, store.LockMinHold, longTTL)
				if _, err := c.Release(t.context(), 0); err != nil && !store.IsLoss(err) {
					t.Fatalf("Release of a waiter = %v, want it to leave the queue", err)
				}
			}
			if complete {
				return
			}
		}
		t.Error("in no round were both waiters notified")
	}},
	{"a lost queue is rebuilt in its original order", func(t *test) {
		if t.Durable {
			t.Skip("the store does not lose data")
		}
		t.newHolder(0)
		queue := []store.Claim{t.newWaiter(1), t.newWaiter(2), t.newWaiter(0)}

		t.Wipe()
		t.Put(key, "another program's lock", longTTL) // a process could serve its own waiter instead of a new claim
		for _, c := range slices.Backward(queue) {
			if s := t.wantRefused(c); s.Ahead != 0 {
				t.Errorf("Ahead = %d, want 0", s.Ahead)
			}
		}
	}},
	{"concurrent waiters are all served, one at a time", func(t *test) {
		const workers, turns = 12, 5
		var holders, served atomic.Int32
		var last atomic.Int64
		var all sync.WaitGroup
		for i := range workers {
			all.Go(func() {
				for range turns {
					c := t.claim(i%processes, store.ClaimSpec{Waits: true})
					s, err := c.Acquire(t.context(), 0)
					for ; err == nil && s.Fence == 0 && !t.Failed(); s, err = c.Acquire(t.context(), 0) {
						time.Sleep(time.Millisecond)
					}
					if t.Failed() {
						return
					}
					if err != nil || holders.Add(1) != 1 || last.Swap(int64(s.Fence)) >= int64(s.Fence) {
						t.Errorf("got %d holders, fence %d, error %v; want one holder and a rising fence", holders.Load(), s.Fence, err)
						return
					}

					served.Add(1)
					holders.Add(-1)
					if _, err := c.Release(t.context(), 0); err != nil {
						t.Errorf("Release = %v, want nil", err)
					}
				}
			})
		}

		all.Wait()
		if n := served.Load(); n != workers*turns {
			t.Errorf("grants = %d, want %d", n, workers*turns)
		}
		t.wantFree(key)
	}},
}

// expireBeforeWaiters lets a lock with two waiters expire, polls it with a new claim, and checks
// that the first waiter gets it. It returns false if a stall has entitled another claim to the lock.
func (t *test) expireBeforeWaiters(key store.Key, newClaimWaits bool) bool {
	t.Helper()
	const ttl = time.Second

	// refused tolerates a grant only after the given time has passed since the first waiter was
	// known to be blocked.
	lastBlocked := time.Now()
	refused := func(c store.Claim, within time.Duration) bool {
		fence := t.acquire(c).Fence
		if elapsed := time.Since(lastBlocked); fence != 0 && elapsed < within {
			t.Fatalf("granted with fence %d after %v, want a refusal for %v", fence, elapsed, within)
		}
		return fence == 0
	}

	holder := t.claim(0, store.ClaimSpec{Key: key, TTL: ttl})
	t.wantGranted(holder)
	first := t.claim(1, store.ClaimSpec{Key: key, Waits: true})
	second := t.claim(2, store.ClaimSpec{Key: key, Waits: true})
	if !refused(first, ttl) || !refused(second, ttl) {
		return false
	}

	t.eventually("the lock to expire", func() bool {
		sent := time.Now()
		err := holder.Renew(t.context(), store.Renewal{})
		if err == nil {
			lastBlocked = sent
		}
		return errors.Is(err, store.ErrGone)
	})

	inOrder := refused(t.claim(2, store.ClaimSpec{Key: key, Waits: newClaimWaits}), offerTimeout)
	t.eventually("the first waiter's grant", func() bool { // it may expire later on one Redlock node
		inOrder = inOrder && refused(second, offerTimeout)
		lastBlocked = time.Now()
		return !inOrder || t.acquire(first).Fence > 0
	})
	if inOrder {
		t.release(second, 0, store.ErrTaken)
		t.release(first, 0, nil)
	}
	return inOrder
}
