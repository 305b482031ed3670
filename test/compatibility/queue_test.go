package compatibility

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/stores"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// Waiters of both versions form one FIFO queue, and every handover raises the
// fencing token. Each waiter has its own sidecar.
func TestVersionsShareQueue(t *testing.T) {
	forEachStore(t, oneOfEachFormat, func(t *testing.T, store *stores.Store) {
		const lock = "/locks/queued"
		observer := current.serve(t, store.Settings()...)
		holder := current.serve(t, store.Settings()...)
		lastToken := holder.must(t, http.StatusCreated, "POST", lock).FencingToken

		type grant struct {
			response
			position int
			waiter   *sidecar
		}
		queue := []*version{latest, current, current, latest, latest, current}
		grants := make(chan grant, len(queue))
		for i, v := range queue {
			waiter := v.serve(t, store.Settings()...)
			go func() { grants <- grant{waiter.Call("POST", lock+"?wait=2m"), i, waiter} }()
			verify.Eventually(t, fmt.Sprintf("waiter %d is queued", i), func() bool {
				return observer.Call("GET", lock).QueueLength == i+1
			})
		}

		for want := range queue {
			if n := len(grants); n > 0 {
				t.Fatalf("%d waiters got a response while the lock was held, want 0", n)
			}
			holder.must(t, http.StatusNoContent, "DELETE", lock)

			got := <-grants
			if got.Status != http.StatusCreated {
				t.Fatalf("waiter %d got status %d, want 201: %s", got.position, got.Status, got.Body)
			}
			if got.position != want {
				t.Errorf("the lock went to waiter %d, want waiter %d", got.position, want)
			}
			if got.FencingToken <= lastToken {
				t.Errorf("fencing token of waiter %d = %d, want more than %d", got.position, got.FencingToken, lastToken)
			}

			holder = got.waiter
			lastToken = got.FencingToken
		}
	})
}

// offerTimeout is how long a sidecar gives a waiter to accept a lock.
const offerTimeout = 2 * time.Second

// However a version keeps its waiters alive, the other one must not take them for dead.
func TestLongWaitersKeepTheirPlace(t *testing.T) {
	forEachStore(t, oneOfEachFormat, func(t *testing.T, store *stores.Store) {
		const query = "ttl=15s" // the holder renews during the wait
		holders := []*sidecar{latest.serve(t, store.Settings()...), current.serve(t, store.Settings()...)}
		waiters := []*sidecar{latest.serve(t, store.Settings()...), current.serve(t, store.Settings()...)}

		// All combinations of the holder's and the first waiter's version share one wait.
		var locks []*mixedLock
		var held []*mixedClient
		for _, holder := range holders {
			for i, first := range waiters {
				l := newMixedLock(t, holder, holder.name+"-then-"+first.name)
				locks = append(locks, l)
				held = append(held, l.hold(holder, "holder", query))
				l.enqueue(first, "first", query)
				l.enqueue(waiters[1-i], "second", query)
			}
		}

		time.Sleep(waiterTimeout(store.Kind) + offerTimeout + time.Second) // the wait under test

		// A new waiter in the holder's sidecar would receive the lock if the others were skipped.
		for i, l := range locks {
			l.enqueue(held[i].sidecar, "last", query)
			l.serveInOrder(held[i])
		}
	})
}

func TestVersionsSkipEachOthersDeadWaiters(t *testing.T) {
	inBothOrders(t, oneOfEachFormat, func(t *testing.T, a, b *version, store *stores.Store) {
		const query = "ttl=6s" // on etcd, a new waiter can block the queue for its TTL
		holder := a.serve(t, store.Settings()...)
		killed := b.serve(t, store.Settings()...)
		terminated := b.serve(t, store.Settings()...)
		waiterA := a.serve(t, store.Settings()...)
		waiterB := b.serve(t, store.Settings()...)

		// No live sidecar of the dead waiters' version can help with this queue.
		alone := newMixedLock(t, holder, "alone")
		holdsAlone := alone.hold(holder, "holder", "ttl=1m")
		alone.enqueue(killed, "killed", query)
		alone.enqueue(terminated, "terminated", query)
		alone.enqueue(waiterA, "first", query)

		// Live waiters of both versions must keep their order behind a dead one.
		mixed := newMixedLock(t, holder, "mixed")
		holdsMixed := mixed.hold(holder, "holder", "ttl=1m")
		mixed.enqueue(killed, "killed", query)
		mixed.enqueue(waiterA, "first", query)
		mixed.enqueue(waiterB, "second", query)
		mixed.enqueue(holder, "third", query)

		killed.Kill()
		terminated.terminate()
		alone.dropWaitersOf(killed, terminated)
		mixed.dropWaitersOf(killed)

		// Both releases come at once, while the dead waiters still count as alive.
		holder.must(t, http.StatusNoContent, "DELETE", holdsAlone.target)
		mixed.serveInOrder(holdsMixed)
		alone.wantAdmitted(alone.waiters[0])
	})
}

// Without the other version's notifications, waiters would still be served, but only when they poll.
func TestVersionsWakeEachOthersWaiters(t *testing.T) {
	inBothRoles(t, oneOfEachFormat, func(t *testing.T, holder, other *sidecar, key string) {
		polls := func() float64 { return other.Metric("locksidecar_polls_total") }
		l := newMixedLock(t, holder, key)

		// One handover proves nothing, because it can coincide with a poll or a new subscription.
		const want, attempts = 3, 20
		notified := 0
		for i := 0; i < attempts && notified < want; i++ {
			held := l.hold(holder, "holder", "")
			waiter := l.enqueue(other, "waiter", "")
			before := polls()
			l.release(held, waiter)
			if polls() == before {
				notified++
			}
			l.release(waiter)
		}
		if notified < want {
			t.Errorf("%d of %d handovers needed no poll, want at least %d", notified, attempts, want)
		}
	})
}

// On the stores that keep records, a sidecar lists four of its waiters and counts the rest in
// the field unlisted. The other version must report that count, keep it in its own writes, and
// let those waiters keep their places.
func TestVersionsKeepEachOthersUnlistedWaiters(t *testing.T) {
	inBothRoles(t, oneOfEachFormat, func(t *testing.T, holder, other *sidecar, key string) {
		const query = "ttl=1m"
		l := newMixedLock(t, holder, key)
		held := l.hold(holder, "holder", query)
		for i := range 7 {
			l.enqueue(other, fmt.Sprint("early-", i), query)
		}

		holder.must(t, http.StatusOK, "PATCH", held.target)
		l.awaitQueueLength()

		for i := range 6 {
			l.enqueue(holder, fmt.Sprint("late-", i), query)
		}
		l.enqueue(other, "last", query)
		l.serveInOrder(held)
	})
}
