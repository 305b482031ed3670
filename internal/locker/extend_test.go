package locker_test

import (
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/locker"
	"github.com/locksidecar/locksidecar/internal/store"
)

// Only a successful Extend replaces a validity. One that ends the lock reports no new validity,
// and its caller may not be the holder.

func TestPassedMaxHoldKeepsTheEarlierValidityAndMargin(t *testing.T) {
	kinds := map[string][]option{
		"unbound":      nil,
		"bound":        {bound},
		"permit":       {limit(2)},
		"shared":       {limit(store.Shared)},
		"earlier hold": {maxHold(24 * time.Second)},
	}
	events := map[string]func(s *sidecar, grant locker.Status){
		"nothing":           func(*sidecar, locker.Status) {},
		"close":             func(s *sidecar, grant locker.Status) { s.Disconnected(grant.ID, locker.Closed) },
		"anonymous release": func(s *sidecar, _ locker.Status) { _ = s.release("k") },
		"another Extend":    func(s *sidecar, grant locker.Status) { _ = s.extend(grant, locker.Terms{MaxHold: new(time.Hour)}) },
		"shutdown":          func(s *sidecar, _ locker.Status) { s.shutDown(locker.ModeDrop) },
		"two restarts":      func(s *sidecar, grant locker.Status) { s.restart().restart().wantLost(grant, locker.CauseMaxHold) },
	}

	for kindName, options := range kinds {
		for eventName, event := range events {
			for ttlName, newTTL := range map[string]*time.Duration{"same TTL": nil, "shorter TTL": new(time.Second)} {
				simulateCase(t, kindName+"/"+eventName+"/"+ttlName, func(e *env, _, other *sidecar) {
					s := e.startWithJournal()
					grant := s.acquire("k", options...)
					waiter := other.enqueue("k")
					e.advance(6 * time.Second)

					e.wantLostErr(s.extend(grant, locker.Terms{TTL: newTTL, MaxHold: new(5 * time.Second)}), locker.CauseMaxHold)
					event(s, grant)
					waiter.wantGrantedAt(grant.GrantedAt.Add(grant.Lease))
				})
			}
		}
	}
}

func TestPassedMaxHoldKeepsTheLatestValidity(t *testing.T) {
	for name, terms := range map[string]locker.Terms{
		"heartbeat":        {},
		"shorter TTL":      {TTL: new(12 * time.Second)},
		"shorter max_hold": {MaxHold: new(18 * time.Second)},
	} {
		simulateCase(t, name, func(e *env, s, other *sidecar) {
			grant := s.acquire("k", noRenew)
			waiter := other.enqueue("k")
			e.advance(6 * time.Second)
			e.wantErr(s.extend(grant, terms), nil)
			promised := s.wantHeld(grant).ValidUntil

			e.wantLostErr(s.extend(grant, locker.Terms{MaxHold: new(5 * time.Second)}), locker.CauseMaxHold)
			waiter.wantGrantedAt(promised)
		})
	}
}

// exec takes the time to stop its command from the event.
func TestPassedMaxHoldReportsTheEarlierValidityWithTheLoss(t *testing.T) {
	simulate(t, func(e *env, s, other *sidecar) {
		grant := s.acquire("k", bound)
		watcher := s.startWatcher(grant, 0)
		waiter := other.enqueue("k")
		e.advance(6 * time.Second)

		e.wantLostErr(s.extend(grant, locker.Terms{MaxHold: new(5 * time.Second)}), locker.CauseMaxHold)
		e.advance(0)
		if got, want := watcher.kinds(), "held lost"; got != want {
			e.t.Fatalf("events = %q, want %q", got, want)
		}
		wantEqual(e, "validity in the last event", watcher.events[1].Status.ValidUntil, grant.ValidUntil)

		e.wantLostErr(s.releaseGrant(grant), locker.CauseMaxHold)
		waiter.wantGrantedAt(grant.ValidUntil)
	})
}

// Each reading advances the clock, so the limits pass at every step of Extend.
func TestMaxHoldThatPassesDuringExtend(t *testing.T) {
	const tick = time.Millisecond
	outcomes := make(map[bool]int)

	for ahead := time.Duration(0); ahead < 20*tick; ahead += tick / 2 {
		simulateCase(t, ahead.String(), func(e *env, _, other *sidecar) {
			s := e.startSidecar("c", func(cfg *locker.Config) {
				cfg.Now = func() clock.Instant {
					e.suspend(tick)
					return e.now()
				}
			})
			grant := s.acquire("k")
			waiter := other.enqueue("k")
			e.advance(6 * time.Second)

			status, err := s.Extend("k", handleOf(grant), locker.Terms{MaxHold: new(e.since(grant.GrantedAt) + ahead)})
			outcomes[err == nil]++
			if err == nil {
				waiter.wantGrantedWithin(time.Second)
				wantAbove(e, "reported validity", status.ValidFor, 0)
				return
			}
			e.wantLostErr(err, locker.CauseMaxHold)
			waiter.wantGrantedNotBefore(grant.ValidUntil)
		})
	}

	if outcomes[true] == 0 || outcomes[false] == 0 {
		t.Errorf("%d calls succeeded and %d failed, want some of each", outcomes[true], outcomes[false])
	}
}
