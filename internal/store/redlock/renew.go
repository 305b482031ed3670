package redlock

import (
	"context"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
)

// Restoring a node's missing vote is retried for about 10 s. The retries start again if
// a later renewal finds the vote still missing.
const (
	restoreBackoff    = 10 * time.Millisecond
	maxRestoreBackoff = time.Second
	restoreAttempts   = 16
)

// lease is the latest confirmation of a lock by a majority. It is immutable.
type lease struct {
	fence     store.Fence
	note      string
	expires   time.Time
	confirmed []bool // by node
}

// Renew implements [store.Claim].
func (c *claim) Renew(ctx context.Context, renewal store.Renewal) error {
	c.mu.RLock()
	votes := c.votes
	fence := c.fence
	c.mu.RUnlock()

	p := c.store.newPoll(ctx)
	p.sendAll(func(ctx context.Context, i int) response {
		return response{err: votes[i].renew(ctx, renewal, 0)}
	})
	p.wait(ctx, p.agreed, p.agreed)

	err := p.writeError()
	if isRejection(err) {
		c.lease.Store(nil)
		return err
	}

	if err == nil && fence > 0 {
		c.recordLease(p, response.succeeded, fence, renewal)
	}
	c.restoreMissing(p, votes, response.rejected)
	return err
}

// recordLease records that a majority confirmed the lock in a poll.
func (c *claim) recordLease(p *poll, confirms func(response) bool, fence store.Fence, terms store.Renewal) {
	l := &lease{fence: fence, note: terms.Note, expires: p.start.Add(terms.TTL)}
	if previous := c.lease.Load(); previous != nil && previous.expires.After(l.expires) {
		l.expires = previous.expires // the nodes never shorten a TTL
	}
	for _, r := range p.responses {
		l.confirmed = append(l.confirmed, confirms(r))
	}
	c.lease.Store(l)
}

// restoreMissing takes over a poll, and restores the lock in the background on each
// node whose response matches. A lock on a bare majority would otherwise be lost
// when one of those nodes fails.
func (c *claim) restoreMissing(p *poll, votes []*vote, missing func(response) bool) {
	check := func(r response) {
		if v := votes[r.node]; missing(r) && v.restoring.CompareAndSwap(false, true) {
			c.scheduleRestore(r.node, v, 0)
		}
	}
	for _, r := range p.responses {
		if r.pending() {
			c.store.spawn(func() { check(<-p.incoming) })
		} else {
			check(r)
		}
	}
}

func (c *claim) scheduleRestore(node int, v *vote, failures int) {
	c.store.spawnAfter(min(restoreBackoff<<failures, maxRestoreBackoff), func() {
		if err := c.restore(node, v); err != nil && failures+1 < restoreAttempts {
			c.scheduleRestore(node, v, failures+1)
			return
		}
		v.restoring.Store(false)
	})
}

// restore writes the lock to a node, if the key is free there and the lease allows it.
//
// This is as safe as a vote that arrives late. No other claim can win a majority
// during the lease, and the restored vote lasts only for the rest of the lease. The
// nodes that confirmed the lease are excluded, so at most a minority is restored,
// and a lock that was deleted from all nodes stays lost.
func (c *claim) restore(node int, v *vote) error {
	l := c.lease.Load()
	if l == nil || l.confirmed[node] {
		return nil
	}
	remaining := time.Until(l.expires)
	if remaining <= 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(context.Background(), min(remaining, store.RequestTimeout(remaining)))
	defer cancel()
	return v.renew(ctx, store.Renewal{TTL: remaining, Note: l.note}, l.fence)
}
