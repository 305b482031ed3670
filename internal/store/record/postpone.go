package record

import (
	"errors"
	"slices"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
)

// A renewal must win a compare-and-swap against all waiters that join or leave. While it is late,
// they leave a pause between their writes. They do not stop, because a holder need not renew.
const (
	postponeFrom = 500 * time.Millisecond // after the renewal was due
	writePause   = 4 * time.Second

	postponedRetryDelay = 500 * time.Millisecond
)

var errPostponed = errors.New("the write must wait for a holder's renewal")

// mustPostpone reports whether a step changes only the queue, and could make a renewal fail.
func (a *attempt) mustPostpone(st *step) bool {
	old := &a.base.Record
	if !st.sameGrants(old) || st.sameState(old) {
		return false
	}

	slow := a.suggestedTimeout() > store.MaxRequestTimeout
	busy := st.time.now()-old.lastWriteOfAWaiter() < writePause.Microseconds()

	return slices.ContainsFunc(st.Holders, func(h Holder) bool {
		if h.Offer || h.Ended != "" || h.Foreign || h.Process == a.process {
			return false
		}

		late := st.sinceRenewalWasDue(h)
		if slow {
			// A slow renewal has time for only one conflict, and may be under way at any moment.
			hasRenewed := h.Until.End-h.Until.For > h.Since
			return late >= 0 || hasRenewed
		}
		return busy && late >= postponeFrom
	})
}

// lastWriteOfAWaiter also considers appends, which leave Record.Written unchanged.
func (r *Record) lastWriteOfAWaiter() (last int64) {
	if !slices.ContainsFunc(r.Holders, func(h Holder) bool { return h.Process == r.Writer }) {
		last = r.Written
	}
	if n := len(r.Queue); n > 0 {
		last = max(last, r.Queue[n-1].Ticket)
	}
	return last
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
