package locker

import (
	"slices"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/store"
)

// This file releases the locks of a container that has exited. Package exitwatch decides when.

// ReleaseUnbound releases the unbound, automatically renewed locks that no response has
// confirmed to a client at or after the given time. With clock.Never, it releases all of
// them. It does not wait for the store.
//
// It returns the sorted keys of the released locks, and of those that it has kept although they
// were granted before that time.
//
// The caller must know that no client which received an earlier confirmation is alive.
func (l *Locker) ReleaseUnbound(unconfirmedSince clock.Instant) (released, kept []store.Key) {
	released, kept = l.table.releaseUnbound(unconfirmedSince)
	l.flushJournal()

	slices.Sort(released)
	slices.Sort(kept)
	return released, kept
}

// releaseUnbound selects and releases in one critical section. A concurrent request therefore
// either confirms a lock, which then stays held, or finds it released.
func (t *table) releaseUnbound(unconfirmedSince clock.Instant) (released, kept []store.Key) {
	t.mu.Lock()
	defer t.mu.Unlock()

	now := t.cfg.Now()
	for _, c := range t.syncAllLocked(now) {
		switch {
		case !c.outlivesClient():
			continue
		case c.held.confirmedAt < unconfirmedSince:
			t.releaseHeldLocked(c, ReleaseUnbound, now)
			t.scheduleAfterNotifyLocked(c, now)
			released = append(released, c.Key)
		case c.GrantedAt < unconfirmedSince:
			kept = append(kept, c.Key)
		}
	}
	return released, kept
}

// heldUnbound reports whether ReleaseUnbound applies to the claim, and for how long it has been held.
func (t *table) heldUnbound(c *claim) (heldFor time.Duration, unbound bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	return t.cfg.Now().Sub(c.GrantedAt), c.state == stateHeld && c.outlivesClient()
}

// outlivesClient reports whether the sidecar would keep renewing the lock after its client has crashed.
func (r *Request) outlivesClient() bool { return r.Renew && !r.Bound }
