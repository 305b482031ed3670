package etcd

import (
	"context"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/locksidecar/locksidecar/internal/store"
)

// Renew implements [store.Claim]. Nothing else keeps a holder's lease alive, so a lock
// that is not renewed expires even though the process lives.
func (c *claim) Renew(ctx context.Context, r store.Renewal) error {
	p := fromNow(r.TTL)

	return c.run(ctx, func() error {
		if !c.admitted {
			q, err := c.refresh(ctx)
			if err != nil {
				return err
			}
			if !c.admitted {
				return q.lossError(c.Token())
			}
		}
		if c.grant.fence != 0 && c.grant.created != c.entry.created {
			return store.ErrGone // a delayed request has created the entry again
		}

		if r.TTL == 0 {
			_, err := c.confirm(ctx, c.entry.lease, r.Note)
			return err
		}
		if err := c.hold(ctx, p, r.Note, c.store.leases.keepAlive); err != nil {
			return err
		}
		c.recordFenceLater() // in case an earlier attempt failed
		return nil
	})
}

// hold ensures that the entry, which is admitted, stays in etcd for p.
func (c *claim) hold(ctx context.Context, p period, note string, keepAlive keepAliveFunc) error {
	l, err := c.leaseFor(ctx, p, keepAlive)
	if err != nil {
		return err
	}

	term, err := c.confirm(ctx, l, note)
	if err != nil {
		return err
	}
	if term != l.term {
		return errStale
	}

	c.stopWaiting()
	c.promise(p)
	return nil
}

// promise records that the holder may rely on the lock for p.
func (c *claim) promise(p period) {
	c.grant.until = max(c.grant.until, p.start.Add(p.ttl))
}

// confirm ensures that the entry exists with the given lease and note, and returns the
// raft term in which etcd confirmed this. It writes only if something differs, or to
// invalidate pending updates, which could otherwise attach a shorter lease later.
func (c *claim) confirm(ctx context.Context, l lease, note string) (term uint64, err error) {
	v := c.newValue(note)
	v.Base = c.grantedBase()
	v.Since = c.entry.value.Since
	if v.Since.IsZero() {
		v.Since = time.Now()
	}

	if l.id != c.entry.lease.id || note != c.entry.value.Note || len(c.pendingUpdates) > 0 {
		return c.update(ctx, v, l)
	}

	c.entry.lease = l
	return c.verify(ctx)
}

// leaseFor returns a lease that covers p and all earlier promises. It prefers the entry's
// current lease, which needs no write.
func (c *claim) leaseFor(ctx context.Context, p period, keepAlive keepAliveFunc) (lease, error) {
	leases := c.store.leases
	l := c.entry.lease
	if !leases.inCurrentTerm(l) {
		return c.replacementLease(ctx, p)
	}

	var err error
	switch {
	case l.covers(p):
	case l.seconds == p.leaseSeconds():
		l, err = keepAlive(ctx, l)
	case l.seconds > p.leaseSeconds():
		// A keep-alive would extend the lock too far, for example by a whole minimum
		// hold. The lease may have enough time left without one.
		var left time.Duration
		left, err = leases.remaining(ctx, l.id)
		l = l.confirmed(p.start, left)
	}
	if err != nil || l.covers(p) {
		return l, err
	}

	replacement, err := c.replacementLease(ctx, p)
	if is(err, rpctypes.ErrNoSpace) && l.seconds >= p.leaseSeconds() {
		// Extending the lock too far is better than losing it.
		if kept, _ := leases.keepAlive(ctx, l); kept.covers(p) {
			return kept, nil
		}
	}
	return replacement, err
}

// replacementLease returns another lease that covers p and all earlier promises. If
// moving the entry to that lease has an unknown outcome, the holder still relies on the
// validity promised earlier.
func (c *claim) replacementLease(ctx context.Context, p period) (lease, error) {
	if c.closed && c.grant.until == 0 {
		// The claim was adopted. The previous process promised at most the lease's time.
		left, err := c.store.leases.remaining(ctx, c.entry.lease.id)
		if err != nil {
			return lease{}, err
		}
		c.promise(fromNow(left + time.Second))
	}

	if c.grant.until == 0 {
		return c.store.leases.obtain(ctx, p) // nothing has been promised yet
	}

	p.ttl = max(p.ttl, c.grant.until.Sub(p.start))
	return c.store.leases.grant(ctx, p.leaseSeconds())
}
