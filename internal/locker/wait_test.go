package locker_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/locker"
	"github.com/locksidecar/locksidecar/internal/renewer"
	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/storetest"
)

func TestWaitersAreGrantedInFIFOOrderWithoutDelay(t *testing.T) {
	simulate(t, func(e *env, s, other *sidecar) {
		sidecars := []*sidecar{s, other, e.startSidecar("c")}
		s.acquire("k")

		var order []int
		var waiters sync.WaitGroup
		for i := range 12 {
			waiters.Go(func() {
				grant := sidecars[i%3].acquire("k", wait(time.Hour))
				order = append(order, i)
				time.Sleep(time.Second)
				e.wantErr(sidecars[i%3].releaseGrant(grant), nil)
			})
			e.advance(time.Millisecond)
		}
		e.advance(time.Minute)

		start := e.now()
		e.wantErr(s.release("k"), nil)
		waiters.Wait()
		wantEqual(e, "order", fmt.Sprint(order), "[0 1 2 3 4 5 6 7 8 9 10 11]")
		wantEqual(e, "elapsed time", e.since(start), 12*time.Second)
		e.wantCleanedUp("k", sidecars...)
	})
}

func TestWaitTimeoutReportsTheHolder(t *testing.T) {
	simulate(t, func(e *env, s, other *sidecar) {
		s.acquire("k")

		start := e.now()
		held := wantErrType[*locker.HeldError](e, other.tryAcquire("k", wait(10*time.Second)))
		wantEqual(e, "TimedOut", held.TimedOut, true)
		wantEqual(e, "HeldHere", held.HeldHere, false)
		wantEqual(e, "Holder.Pod", held.Holder.Pod, "a")
		wantEqual(e, "duration of Acquire", e.since(start), 10*time.Second)

		e.advance(0)
		wantEqual(e, "QueueLength", e.inspect("k").QueueLength, 0)
	})
}

func TestWaitWithoutAResponseIsUnresolved(t *testing.T) {
	simulate(t, func(e *env, s, _ *sidecar) {
		s.link.Inject(dropResponse, "acquire")
		e.wantErr(s.tryAcquire("k", wait(time.Second)), locker.ErrAcquireUnresolved)
		e.wantCleanedUp("k", s)
	})
}

func TestWaiterAcquiresALockWhenItExpires(t *testing.T) {
	simulate(t, func(e *env, s, _ *sidecar) {
		e.server.Put("k", "foreign", 10*time.Second)
		s.startAcquire("k", wait(5*time.Second)) // polls for both waiters until it times out
		s.enqueue("k").wantGrantedWithin(10 * time.Second)
	})
}

func TestCanceledWaitersDoNotDelayTheQueue(t *testing.T) {
	simulate(t, func(e *env, s, other *sidecar) {
		s.acquire("k")
		var canceled []*pendingAcquire
		for _, at := range []*sidecar{s, other, s, other, s} {
			canceled = append(canceled, at.enqueue("k"))
		}
		racing := other.enqueue("k")
		next := other.enqueue("k")
		last := s.enqueue("k")

		for _, waiter := range canceled {
			waiter.cancel()
			e.wantErr(waiter.result(), locker.ErrCallerGone)
		}
		e.advance(time.Minute)

		// This client disconnects just as the lock is offered to it.
		e.wantErr(s.release("k"), nil)
		racing.cancel()
		if racing.result() == nil {
			other.Disconnected(racing.grant.ID, locker.ClosedUndelivered)
		}

		next.wantGrantedWithin(0)
		e.wantErr(other.release("k"), nil)
		last.wantGrantedWithin(0)
		e.wantErr(s.release("k"), nil)
		e.wantCleanedUp("k", s, other)
	})
}

func TestWaiterSurvivesStoreFaultsOnceItIsQueued(t *testing.T) {
	simulate(t, func(e *env, s, other *sidecar) {
		other.link.Inject(storeDown, "acquire")
		e.wantErr(other.tryAcquire("k", wait(time.Hour)), storetest.ErrDown)
		other.link.Heal()

		s.acquire("k")
		waiter := other.enqueue("k")
		for _, fault := range []storetest.Fault{storeDown, dropRequest, dropResponse} {
			other.link.Inject(fault, "acquire")
			e.advance(time.Minute)
		}
		e.wantErr(s.release("k"), nil)
		e.advance(10 * time.Second)

		other.link.Heal()
		waiter.wantGranted()
		e.wantErr(other.release("k"), nil)
		e.wantCleanedUp("k", s, other)
	})
}

func TestWaiterWaitsForARecoveringStore(t *testing.T) {
	simulate(t, func(e *env, s, _ *sidecar) {
		recovering := &store.Error{Reason: store.ReasonRecovering, Certain: true}
		s.link.Inject(storetest.Fail(recovering), "acquire")
		e.wantErr(s.tryAcquire("k"), recovering)
		e.wantErr(s.tryAcquire("k", wait(10*time.Second)), recovering)

		waiter := s.startAcquire("k", wait(time.Minute))
		e.advance(30 * time.Second)
		s.link.Heal()
		waiter.wantGranted()

		e.wantErr(s.release("k"), nil)
		e.wantCleanedUp("k", s)
	})
}

func pauseFor(length time.Duration) storetest.Fault {
	return storetest.Fail(&store.Error{Reason: store.ReasonRecovering, Certain: true, Err: store.RestartGuardError{Ends: time.Now().Add(length)}})
}

func TestWaiterSendsNothingUntilThePauseEnds(t *testing.T) {
	simulate(t, func(e *env, s, _ *sidecar) {
		s.link.Inject(pauseFor(time.Minute), "acquire")
		waiter := s.startAcquire("k", wait(time.Hour))
		e.advance(59 * time.Second)
		wantEqual(e, "requests during the pause", s.link.Count("acquire"), 1)

		s.link.Heal()
		waiter.wantGrantedWithin(time.Second)
	})
}

func TestRevalidationEndsTheWaitForAPause(t *testing.T) {
	simulate(t, func(e *env, s, _ *sidecar) {
		s.link.Inject(pauseFor(time.Hour), "acquire")
		waiter := s.startAcquire("k", wait(time.Hour))
		e.advance(time.Second)

		s.link.Heal()
		s.Revalidate("the pause was shortened")
		waiter.wantGrantedWithin(time.Millisecond)
	})
}

func TestLocalHandOverNeedsNoAcquireRequest(t *testing.T) {
	simulate(t, func(e *env, s, _ *sidecar) {
		s.acquire("k")
		waiter := s.enqueue("k")
		s.link.InjectOnce("release", slowResponse)
		before := s.link.Count("acquire")

		sent := e.now()
		e.wantErr(s.release("k"), nil)
		waiter.wantGrantedWithin(0)
		wantEqual(e, "ValidUntil", waiter.grant.ValidUntil, renewer.ValidUntil(sent, waiter.grant.TTL))
		wantEqual(e, "acquire requests", s.link.Count("acquire")-before, 0)
	})
}

func TestExpiredHandOverIsAcquiredAgain(t *testing.T) {
	simulate(t, func(e *env, s, _ *sidecar) {
		s.acquire("k")
		waiter := s.enqueue("k")
		s.link.InjectOnce("release", e.suspendBeforeResponse(time.Minute))

		e.wantErr(s.release("k"), nil)
		waiter.wantGranted()
		wantAbove(e, "ValidFor", s.wantHeld(waiter.grant).ValidFor, 0)
	})
}

func TestPollingWaiterDetectsHandoverToAnotherWaiter(t *testing.T) {
	simulate(t, func(e *env, s, _ *sidecar) {
		s.acquire("k")

		// The sidecar's first waiter, which polls, is second in the store's queue.
		s.link.InjectOnce("acquire", slowRequest)
		poller := s.enqueue("k")
		head := s.enqueue("k")
		e.advance(20 * time.Second)

		s.link.InjectOnce("release", dropResponse)
		e.wantUnconfirmedErr(s.release("k"))
		head.wantGrantedWithin(1500 * time.Millisecond)

		e.wantErr(s.releaseGrant(head.grant), nil)
		poller.wantGrantedWithin(0)
	})
}

func TestOnlyTheFirstWaiterPollsOften(t *testing.T) {
	simulate(t, func(e *env, s, other *sidecar) {
		s.acquire("k", ttl(time.Hour))
		for range 100 {
			other.enqueue("k")
		}

		// The first waiter polls every 1.5 s, and the others every 15 s.
		before := other.link.Count("acquire")
		e.advance(time.Minute)
		polls := other.link.Count("acquire") - before
		wantAtLeast(e, "polls per minute", polls, 40)
		wantAtMost(e, "polls per minute", polls, 450)
	})
}

func TestOfferToAnUnknownTokenIsReleased(t *testing.T) {
	simulate(t, func(e *env, s, other *sidecar) {
		s.acquire("k")
		unknown := other.link.Store.Claim(store.ClaimSpec{Key: "k", TTL: time.Minute, Waits: true})
		_, err := unknown.Acquire(context.Background(), 0)
		e.wantErr(err, nil)

		e.wantErr(s.release("k"), nil)
		e.advance(0)
		e.wantFree("k")
	})
}

func TestWaiterIsGrantedWithOrWithoutANotification(t *testing.T) {
	for notified, limit := range map[bool]time.Duration{true: 0, false: 1500 * time.Millisecond} {
		simulateCase(t, fmt.Sprint("notified=", notified), func(e *env, s, other *sidecar) {
			s.acquire("k")
			waiter := other.enqueue("k")
			e.advance(10 * time.Second)
			if !notified {
				other.stop() // ends its subscription
			}

			e.wantErr(s.release("k"), nil)
			waiter.wantGrantedWithin(limit)
			e.wantErr(other.release("k"), nil)
		})
	}
}
