package record

import (
	"errors"
	"slices"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
)

// A renewal must win a compare-and-swap against all waiters that join or leave. If it is late
// while they keep writing, they pause. A holder need not renew, so the period is limited unless
// the store is slow.
const (
	postponeFrom  = time.Second // after the renewal was due
	postponeUntil = 5 * time.Second
	writePause    = 2 * time.Second

	postponedRetryDelay = 250 * time.Millisecond
)

var errPostponed = errors.New("the write must wait for a holder's renewal")

// mustPostpone reports whether a step changes only the queue, and could make a renewal fail.
func (a *attempt) mustPostpone(st *step) bool {
	old := &a.base.Record
	if !st.sameGrants(old) || st.sameState(old) {
		return false
	}

	onlyPolls := a.batch.all(func(r *request) bool { return r.cache == cacheIfNotified })
	slow := a.suggestedTimeout() > store.MaxRequestTimeout
	busy := st.time.now()-old.Written < writePause.Microseconds()

	return slices.ContainsFunc(st.Holders, func(h Holder) bool {
		if h.Offer || h.Ended != "" || h.Foreign || h.Process == a.process {
			return false
		}

		late := st.sinceRenewalWasDue(h)
		if slow {
			// A renewal has time for only one conflict, and a poll need not cause it.
			hasRenewed := h.Until.End-h.Until.For > h.Since
			return late >= 0 || onlyPolls && hasRenewed
		}
		return busy && h.Process != old.Writer && late >= postponeFrom && late < postponeUntil
	})
}

// sinceRenewalWasDue relies on the watchdog's schedule, which renews after a third of the TTL.
func (s *step) sinceRenewalWasDue(h Holder) time.Duration {
	due := h.Until.End - h.Until.For*2/3
	return time.Duration(s.time.now()-due) * time.Microsecond
}

// postpone answers the batch without a write, as far as possible. A new waiter keeps its ticket,
// and enters the record with a later poll. Only departures remain in the batch.
func (a *attempt) postpone() error {
	a.mu.Lock()
	defer a.mu.Unlock()

	if !a.loaded && !a.batch.all(a.acceptsCacheLocked) {
		return errNeedsLoad
	}

	a.batch = slices.DeleteFunc(a.batch, func(r *request) bool {
		if a.base.position(r.leaves) >= 0 || r.needsWrite(a.k) {
			r.notBefore = a.cfg.Now().Add(postponedRetryDelay)
			return false
		}
		r.finish(nil)
		return true
	})
	return errPostponed
}
