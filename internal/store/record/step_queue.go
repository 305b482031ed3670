package record

import (
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
)

const (
	offerTimeout = 2 * time.Second

	// A waiting process proves that it is alive by writing. The further back it is, the less
	// often it does so, which keeps the write rate of a long queue nearly constant.
	firstProcessTimeout = 5 * time.Second
	processTimeoutStep  = 30 * time.Second
	maxProcessTimeout   = 10 * time.Minute

	deadWaiterRetention = 5 * time.Minute
)

// enqueue adds a waiter to the queue, at its end unless the waiter has a ticket.
func (s *step) enqueue(w Waiter) {
	if w.Ticket == 0 {
		w.Ticket = s.time.now()
		if n := len(s.Queue); n > 0 {
			w.Ticket = max(w.Ticket, s.Queue[n-1].Ticket+1)
		}
	}
	s.insert(w)
}

// heartbeat extends the life of this process's waiters when half of it is over.
func (s *step) heartbeat() {
	ahead := make(map[string]bool)
	for _, w := range s.Queue {
		if w.Process == s.process {
			timeout := min(firstProcessTimeout+time.Duration(len(ahead))*processTimeoutStep, maxProcessTimeout)
			if s.time.left(s.Alive[s.process]) < timeout/2 {
				s.setAlive(s.process, s.time.timeout(timeout))
			}
			return
		}
		if s.isAlive(w) {
			ahead[w.Process] = true
		}
	}
}

func (s *step) isAlive(w Waiter) bool {
	return w.Process == s.process || s.time.left(s.Alive[w.Process]) > 0
}

// serveQueue offers the lock to the waiters that it admits, and returns them. It drops the
// waiters of dead processes when their turn comes.
func (s *step) serveQueue() (offered []Waiter) {
	for len(s.Queue) > 0 && s.admits(store.Shared) {
		first := s.Queue[0]
		if s.isAlive(first) {
			if !s.admits(first.Limit) {
				break
			}
			s.offer(first)
			offered = append(offered, first)
		}
		s.Queue = s.Queue[1:]
	}
	return offered
}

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

// admits reports whether the lock has room for a claim with the given limit.
func (s *step) admits(limit store.Limit) bool {
	return !s.hasMaxHolders() && fits(limit, s.occupants())
}

// fits implements the rule of [store.Limit].
func fits(limit store.Limit, holders []Holder) bool {
	for _, h := range holders {
		limit = min(limit, h.Limit)
	}
	return len(holders) < limit.Capacity()
}
