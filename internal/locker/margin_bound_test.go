package locker_test

import (
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/locker"
	"github.com/locksidecar/locksidecar/internal/store"
)

// exec sends SIGKILL at the end of the validity, or later if it lacks CPU time. Only its own
// release shows that the command has exited.

// lostLock is a bound lock of the owner "w1" that is lost, just before its validity ends.
type lostLock struct {
	*sidecar
	grant  locker.Status
	expiry clock.Instant // in the store
	waiter *pendingAcquire
}

// forEachBoundLoss runs test for each kind of lock, and each way to lose it.
func forEachBoundLoss(t *testing.T, name string, test func(e *env, l lostLock)) {
	kinds := map[string]option{
		"exclusive": limit(store.Exclusive),
		"permit":    limit(2),
		"shared":    limit(store.Shared),
	}
	losses := map[string]struct {
		maxHold time.Duration
		cause   locker.Cause
		begin   func(*sidecar, locker.Status)
	}{
		"max_hold":        {24 * time.Second, locker.CauseMaxHold, func(*sidecar, locker.Status) {}},
		"failed renewals": {0, locker.CauseExpired, func(s *sidecar, _ locker.Status) { s.link.Inject(storeDown, "renew") }},
		"stalled client":  {0, locker.CauseExpired, func(s *sidecar, grant locker.Status) { s.Disconnected(grant.ID, locker.ClientStalled) }},
	}

	for kindName, kind := range kinds {
		for lossName, loss := range losses {
			simulateCase(t, name+"/"+kindName+"/"+lossName, func(e *env, _, other *sidecar) {
				s := e.startWithJournal()
				grant := s.acquire("k", bound, owner("w1"), kind, maxHold(loss.maxHold))
				waiter := other.enqueue("k")
				loss.begin(s, grant)

				e.advanceTo(grant.ValidUntil.Add(-50 * time.Millisecond))
				s.wantLost(grant, loss.cause)
				test(e, lostLock{s, grant, grant.GrantedAt.Add(grant.Lease), waiter})
			})
		}
	}
}

func TestLostBoundLockKeepsItsWholeTTL(t *testing.T) {
	force := locker.ReleaseOptions{Force: true}
	for name, event := range map[string]func(lostLock){
		"nothing":                  func(lostLock) {},
		"close":                    func(l lostLock) { l.Disconnected(l.grant.ID, locker.Closed) },
		"restart":                  func(l lostLock) { l.restart() },
		"shutdown":                 func(l lostLock) { l.shutDown(locker.ModeDrop) },
		"anonymous release":        func(l lostLock) { _ = l.release("k") },
		"release of all locks":     func(l lostLock) { l.ReleaseWhere("", true) },
		"release by another owner": func(l lostLock) { _ = l.releaseAs("k", locker.Handle{Owner: "w2"}) },
		"release of another grant": func(l lostLock) { _ = l.releaseAs("k", locker.Handle{Fence: l.grant.Fence - 1}) },
		"force with another owner": func(l lostLock) { _ = l.Release("k", locker.Handle{Owner: "w2"}, force) },
		"force with the token":     func(l lostLock) { _ = l.Release("k", handleOf(l.grant), force) },
	} {
		forEachBoundLoss(t, name, func(_ *env, l lostLock) {
			event(l)
			l.waiter.wantGrantedAt(l.expiry)
		})
	}
}

func TestHolderOfALostBoundLockEndsItsMargin(t *testing.T) {
	for name, release := range map[string]func(lostLock){
		"by token":        func(l lostLock) { _ = l.releaseGrant(l.grant) },
		"by owner":        func(l lostLock) { _ = l.releaseAs("k", locker.Handle{Owner: "w1"}) },
		"after a restart": func(l lostLock) { _ = l.restart().releaseGrant(l.grant) },
		"after an anonymous release": func(l lostLock) {
			_ = l.release("k")
			_ = l.releaseGrant(l.grant)
		},
	} {
		forEachBoundLoss(t, name+", within the validity", func(_ *env, l lostLock) {
			release(l)
			l.waiter.wantGrantedAt(l.grant.ValidUntil)
		})
		forEachBoundLoss(t, name+", within the margin", func(e *env, l lostLock) {
			releasedAt := l.grant.ValidUntil.Add(time.Second)
			e.advanceTo(releasedAt)
			release(l)
			l.waiter.wantGrantedAt(releasedAt)
		})
	}
}

func TestMarginOfALostBoundLockWithAMinimumHold(t *testing.T) {
	cancel := locker.ReleaseOptions{MinHold: new(time.Duration(0))}
	for name, tt := range map[string]struct {
		handle  locker.Handle
		options locker.ReleaseOptions
		want    time.Duration
	}{
		"its holder cancels the hold": {locker.Handle{Owner: "w1"}, cancel, 28 * time.Second},
		"its holder keeps the hold":   {locker.Handle{Owner: "w1"}, locker.ReleaseOptions{}, time.Minute},
		"another cancels the hold":    {locker.Handle{}, cancel, 30 * time.Second},
	} {
		simulateCase(t, name, func(e *env, s, other *sidecar) {
			grant := s.acquire("k", bound, owner("w1"), minHold(time.Minute))
			waiter := other.enqueue("k")
			s.link.Inject(storeDown, "renew")

			e.advanceTo(grant.GrantedAt.Add(28 * time.Second))
			e.wantLostErr(s.Release("k", tt.handle, tt.options), locker.CauseExpired)
			waiter.wantGrantedAt(grant.GrantedAt.Add(tt.want))
		})
	}
}

func TestReleaseOfANewPermitKeepsTheMarginOfItsOwnersLostOne(t *testing.T) {
	simulate(t, func(e *env, s, other *sidecar) {
		lost := s.acquire("k", bound, owner("w1"), limit(2), maxHold(24*time.Second))
		e.advanceTo(lost.ValidUntil)
		s.acquire("k", bound, owner("w1"), limit(2))

		e.wantErr(s.releaseAs("k", locker.Handle{Owner: "w1"}), nil)
		e.wantErr(s.releaseAs("k", locker.Handle{Owner: "w1"}), locker.ErrNotHeld)
		other.enqueue("k").wantGrantedAt(lost.GrantedAt.Add(lost.MaxHold))
	})
}
