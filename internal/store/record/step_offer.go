package record

import (
	"slices"
	"time"
)

// Waiters send no heartbeats, so a dead one is noticed only when it misses its offer. Pods often
// die together, and an offer to each in turn would take too long. Instead, each waiting process
// withdraws a missed offer after a delay that grows with its position. The first live process
// thus acts first, and skips all that are ahead of it with one write.
const (
	offerTimeout = 2 * time.Second

	// minWithdrawalDelay gives all processes the time to see the offer. See maxPolledCacheAge.
	minWithdrawalDelay  = time.Second
	withdrawalDelayStep = 500 * time.Millisecond
	maxWithdrawalDelay  = 4500 * time.Millisecond
)

// offer makes a waiter a holder, for as long as it may take to accept.
func (s *step) offer(w Waiter) {
	s.dropUnguarded()
	s.Holders = append(s.Holders, Holder{
		Token:   w.Token,
		Process: w.Process,
		Limit:   w.Limit,
		Until:   s.time.timeout(offerTimeout),
		Offer:   true,
	})
}

// withdrawMissedOffers removes the offers that were not accepted in time. Their processes, and
// those that should have withdrawn them earlier, are skipped until they write again.
func (s *step) withdrawMissedOffers() {
	if !slices.ContainsFunc(s.Holders, func(h Holder) bool { return h.Offer }) {
		return
	}

	ahead, delay := s.withdrawalTurn()
	s.removeHolders(func(h Holder) bool {
		switch {
		case !h.Offer:
			return false
		case h.Process == s.process:
			return s.time.left(h.Until) == 0
		case s.time.leftAfter(h.Until, delay) > 0:
			return false
		}
		s.skip(h.Process)
		s.skip(ahead...)
		return true
	})
}

// withdrawalTurn returns the processes that may withdraw a missed offer before this one, and how
// long this one must wait for them.
func (s *step) withdrawalTurn() (ahead []string, delay time.Duration) {
	processes := slices.DeleteFunc(s.waitingProcesses(), func(process string) bool {
		return process != s.process && s.hasOffer(process)
	})

	position := slices.Index(processes, s.process)
	switch {
	case position == 0, len(processes) == 0:
		return nil, 0
	case position < 0:
		return processes, maxWithdrawalDelay
	}

	perProcess := min(withdrawalDelayStep, (maxWithdrawalDelay-minWithdrawalDelay)/time.Duration(len(processes)))
	return processes[:position], minWithdrawalDelay + time.Duration(position)*perProcess
}

// missedByWaiters reports whether a holder expired so long ago that a live waiter would have
// removed it. That says as much about the waiters as a missed offer.
func (s *step) missedByWaiters(h Holder) bool {
	return !h.Offer && h.Until.For != Forever && -s.time.leftByClocks(h.Until) > (offerTimeout+maxWithdrawalDelay).Microseconds()
}

func (s *step) hasOffer(process string) bool {
	return slices.ContainsFunc(s.Holders, func(h Holder) bool { return h.Offer && h.Process == process })
}

// untilWithdrawal returns when this process may withdraw another process's missed offer. It is 0
// if there is no such offer, or if any offer is still open.
func (s *step) untilWithdrawal() (left time.Duration) {
	for _, h := range s.Holders {
		if !h.Offer || h.Process == s.process {
			continue
		}
		if s.time.left(h.Until) > 0 {
			return 0
		}
		_, delay := s.withdrawalTurn()
		left = s.time.leftAfter(h.Until, delay)
	}
	return left
}
