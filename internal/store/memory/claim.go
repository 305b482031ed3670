package memory

import (
	"context"
	"slices"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
)

type claim struct {
	spec    store.ClaimSpec
	process *Store
	arrival int64 // orders the queue; 0 until the claim waits
}

// Claim implements [store.Store].
func (s *Store) Claim(spec store.ClaimSpec) store.Claim {
	if spec.Token == (store.Token{}) {
		spec.Token = spec.NewToken(s.holder)
	}
	return &claim{spec: spec, process: s}
}

// Token implements [store.Claim].
func (c *claim) Token() store.Token { return c.spec.Token }

func (c *claim) same(other *claim) bool { return c.Token() == other.Token() }

// Acquire implements [store.Claim].
func (c *claim) Acquire(ctx context.Context, minFence store.Fence) (result store.AcquireResult, err error) {
	s := c.process.server
	err = s.withLock(ctx, c.spec.Key, func(l *lock) error {
		switch {
		case l.hasNoTTL():
			return store.ErrKeyConflict
		case c.ended(l):
			result.LockInfo = l.info()
			return nil
		}

		// A process that let an offer expire counts as dead until it polls again.
		for _, process := range l.unresponsive {
			process.aliveUntil = 0
		}
		l.unresponsive = nil
		c.process.aliveUntil = l.now.Add(processTimeout)

		g := c.admitLocked(l)
		if g == nil {
			result.LockInfo = l.info()
			result.Ahead = max(0, slices.IndexFunc(l.queue, c.same))
			return nil
		}

		// Accept an offer, or recreate a missing record of the grant.
		if g.offeredTo != nil || g.fence == 0 {
			s.recordLocked(l, g, c)
		}
		l.extend(g, c.spec.TTL)
		l.raiseFence(g, minFence)
		result.Fence = g.fence
		return nil
	})
	return result, err
}

// admitLocked serves the queue, and returns the claim's grant or nil.
func (c *claim) admitLocked(l *lock) *grant {
	if g := l.find(c.Token()); g != nil {
		return g
	}

	s := c.process.server
	if c.spec.Waits {
		s.enqueueLocked(l, c)
	}
	for next := l.dequeue(); next != nil; next = l.dequeue() {
		if next.same(c) {
			s.grantLocked(l, c)
		} else {
			s.offerLocked(l, next)
		}
	}

	if !c.spec.Waits && len(l.queue) == 0 && l.admits(c.spec.Limit) {
		return s.grantLocked(l, c)
	}
	return l.find(c.Token())
}

// Renew implements [store.Claim].
func (c *claim) Renew(ctx context.Context, renewal store.Renewal) error {
	return c.Restore(ctx, renewal, 0)
}

// Restore implements [voting.Voter]. With a fence of 0, it only renews.
func (c *claim) Restore(ctx context.Context, renewal store.Renewal, fence store.Fence) error {
	s := c.process.server
	return s.withLock(ctx, c.spec.Key, func(l *lock) error {
		g := l.find(c.Token())
		if g == nil && fence > 0 && renewal.TTL > 0 && !c.ended(l) && l.admits(c.spec.Limit) {
			g = &grant{owner: c.Token(), limit: c.spec.Limit, since: s.wall()}
			l.holders = append(l.holders, g)
		}
		if g == nil {
			return l.lossError(c.Token())
		}

		g.fence = max(g.fence, fence)
		l.lastFence = max(l.lastFence, g.fence)
		if renewal.TTL > 0 {
			l.extend(g, renewal.TTL)
		}
		if g.note != renewal.Note {
			g.note = renewal.Note
			s.notifyWatchesLocked(l)
		}
		return nil
	})
}

// ended reports whether the claim was released or broken, so that it cannot hold again.
func (c *claim) ended(l *lock) bool {
	isTombstone := func(g *grant) bool { return g.owner == c.Token() && g.ended != "" }
	return l.released == c.Token() || slices.ContainsFunc(l.holders, isTombstone)
}

// Release implements [store.Claim].
func (c *claim) Release(ctx context.Context, minHold time.Duration) (result store.ReleaseResult, err error) {
	var minFence store.Fence
	if c.spec.MinFence != nil {
		minFence = c.spec.MinFence()
	}

	s := c.process.server
	err = s.withLock(ctx, c.spec.Key, func(l *lock) error {
		err := c.leaveLocked(l, minHold)

		// A departing waiter, too, may have blocked the waiters behind it.
		for next := l.dequeue(); next != nil; next = l.dequeue() {
			if next.process == c.process && result.Fence == 0 { // this response delivers the grant
				g := s.grantLocked(l, next)
				l.raiseFence(g, minFence)
				result = store.ReleaseResult{Next: next.Token(), Fence: g.fence}
			} else {
				s.offerLocked(l, next)
			}
		}

		if l.inMinHold() && len(l.queue) > 0 {
			s.notifyWaiterLocked(l.queue[0])
		}
		return err
	})
	return result, err
}

// leaveLocked removes the claim's grant or queue entry.
func (c *claim) leaveLocked(l *lock, minHold time.Duration) error {
	l.queue = slices.DeleteFunc(l.queue, c.same)

	g := l.find(c.Token())
	switch {
	case g == nil && l.released == c.Token() && (minHold == 0 || l.inMinHold()): // a retry after a lost response
		return nil
	case g == nil:
		return l.lossError(c.Token())
	case minHold > 0:
		g.ended = store.LockMinHold
		g.expires = l.now.Add(max(minHold, time.Millisecond))
		g.offeredTo = nil
	default:
		l.holders = slices.DeleteFunc(l.holders, func(other *grant) bool { return other == g })
	}

	l.released = c.Token()
	c.process.server.notifyWatchesLocked(l)
	return nil
}
