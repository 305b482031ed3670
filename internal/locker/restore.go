package locker

import (
	"cmp"
	"slices"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/renewer"
	"github.com/locksidecar/locksidecar/internal/store"
)

// Saved is the journal that a previous process left.
type Saved struct {
	Records      []Record // one per claim
	Floor        Floor
	StoreTimeout time.Duration // of that process

	// Untrusted means that the recorded times may come from another clock, or that the
	// journal belongs to another store. Held locks count as lost and are left to expire.
	// Their clients may still be working: under gVisor, each container of a pod has its
	// own boot ID.
	Untrusted bool
}

// Floor is the highest fencing token that was seen.
type Floor struct {
	Highest store.Fence   `json:"highest"`
	At      clock.Instant `json:"at,omitempty"` // when it was first seen; 0 if unknown
}

// Restore recovers the claims of a previous process. It must be the first call on
// the Locker, and sends no request itself.
//
//   - A delivered lock stays held.
//   - A granted lock may not have reached its client. It stays valid, but is renewed
//     only after a client has referred to it.
//   - A bound lock is lost with its connection. It is left to expire, because its
//     client may still be working.
//   - A lock of an untrusted journal is lost, and left to expire too.
//   - All other claims are released.
func (l *Locker) Restore(saved Saved) {
	l.table.restore(saved)
	l.flushJournal()
}

func (t *table) restore(saved Saved) {
	t.mu.Lock()
	defer t.mu.Unlock()

	now := t.cfg.Now()
	if saved.Untrusted || saved.Floor.At > now || saved.Floor.At == 0 {
		saved.Floor.At = now
	}
	t.observeFenceLocked(saved.Floor.Highest, saved.Floor.At)

	// Sort the records so that a key's later grant replaces an earlier one.
	slices.SortStableFunc(saved.Records, func(a, b Record) int { return cmp.Compare(a.Fence, b.Fence) })
	for _, r := range saved.Records {
		t.lastID = max(t.lastID, r.ID)
		t.restoreClaimLocked(r, saved, now)
	}

	phases := make(map[Phase]int)
	for _, c := range t.claims {
		phases[t.recordLocked(c).Phase]++
	}
	if len(phases) > 0 {
		t.cfg.Log.Info("recovered locks from the state directory",
			"held", phases[PhaseDelivered], "held_untold", phases[PhaseGranted],
			"releasing", phases[PhaseReleasing], "lost", phases[PhaseLost])
	}
}

func (t *table) restoreClaimLocked(r Record, saved Saved, now clock.Instant) {
	c := &claim{Grant: r.Grant, users: []Origin{UnknownOrigin}}
	c.TTL = min(r.TTL, t.cfg.MaxTTL) // the limit may have been lowered
	c.AcquiredAt = time.Unix(0, r.AcquiredNS)
	c.remote = t.newClaim(store.ClaimSpec{
		Key:   r.Key,
		Token: r.Token,
		Fence: r.Fence,
		TTL:   max(c.TTL, time.Millisecond),
		Note:  r.Note,
		Limit: r.Limit,
	})

	// A request of the previous process can take effect until settledAt.
	settledAt := now.Add(max(saved.StoreTimeout, t.cfg.StoreTimeout))
	c.promisedUntil = renewer.ValidUntil(now, r.TTL)
	if r.Bound && r.MaxValidity > 0 {
		c.promisedUntil = renewer.ValidUntil(now, r.MaxValidity) // see long_ttl.go
	}
	minHoldLeft := r.KeepUntil.Sub(now)

	untrusted := saved.Untrusted || r.At == 0 || r.At > now || r.GrantedAt > now
	if untrusted {
		// Only the difference of two recorded times has a meaning. Assume that no time
		// has passed since the record was written.
		c.setPeriod(renewer.Period{TTL: c.Lease, ValidUntil: now, Final: c.Capped})
		c.promisedUntil = max(c.promisedUntil, now.Add(r.ValidUntil.Sub(r.At)))
		c.StoreUntil = max(c.promisedUntil, now.Add(max(c.TTL, c.MinHold)))
		minHoldLeft = min(r.KeepUntil.Sub(r.At), MaxMinHoldAtRelease)

		heldFor := min(max(0, time.Since(c.AcquiredAt)), time.Duration(now))
		c.GrantedAt = now.Add(-heldFor)
	} else if r.Phase == PhaseLost {
		c.promisedUntil = 0 // no validity was reported after the loss
	}

	switch {
	case r.Phase == PhaseAcquiring || r.Phase == PhaseReleasing:
		t.restoreReleasingLocked(c, r, minHoldLeft, now)
	case r.Phase == PhaseLost:
		t.restoreLostLocked(c, r, now)
	case r.Bound && r.Renew:
		t.loseLocked(c, CauseShutdown, now)
	case untrusted:
		t.loseLocked(c, CauseExpired, now)
	default:
		t.restoreHeldLocked(c, r, settledAt, now)
	}

	if c.ended != nil {
		c.ended.release.repeatAfter = settledAt
	}
}

func (t *table) restoreHeldLocked(c *claim, r Record, settledAt, now clock.Instant) {
	delivered := r.Phase == PhaseDelivered

	// The previous process may have had no restart guard, or a longer one.
	if limited := t.watchdog.Confirmed(c.period(), now); limited.End() < c.period().End() {
		c.setPeriod(limited)
	}

	lease := t.leaseSpecLocked(c)
	lease.AutoRenew = c.Renew && delivered
	lease.RecheckAt = settledAt
	t.holdLocked(c, lease, now)

	c.held.delivered = delivered
	c.held.acknowledged = true
	if r.Bound {
		// A bound lock is restored as held only if its client had stalled.
		c.held.stalledUntil = c.ValidUntil
	}
	if r.Connected {
		c.held.connections = 1 // the client may be working, so the lock is not idle
	}
	t.syncLocked(c, now)
}

func (t *table) restoreReleasingLocked(c *claim, r Record, minHoldLeft time.Duration, now clock.Instant) {
	c.GrantedAt = now
	c.MinHold = minHoldLeft
	if r.Phase == PhaseAcquiring {
		// The record predates the first request, which may have acquired the lock.
		c.StoreUntil = now.Add(max(r.TTL, r.MinHold))
	}

	t.endLocked(c, stateReleasing, now)
	c.ended.release.ambiguous = true
	if r.Reportable {
		c.ended.visibility = visibleToAll
	}
	t.scheduleReleaseLocked(c, now)
}

func (t *table) restoreLostLocked(c *claim, r Record, now clock.Instant) {
	t.expireLocked(c, r.Cause, now)

	c.ended.loss.LostAt = time.Unix(0, r.LostAt)
	age := max(0, time.Since(c.ended.loss.LostAt))
	c.ended.at = now.Add(-age)
	if age >= outcomeRetention {
		c.ended.visibility = hidden
	}
}
