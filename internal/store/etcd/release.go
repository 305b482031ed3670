package etcd

import (
	"context"
	"errors"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/locksidecar/locksidecar/internal/store"
)

// Release implements [store.Claim]. Unless it returns a [*store.Error], the claim has no
// entry, and no request in flight can create one.
func (c *claim) Release(ctx context.Context, minHoldLeft time.Duration) (store.ReleaseResult, error) {
	minHoldEnd := time.Now().Add(minHoldLeft)

	var result store.ReleaseResult
	err := c.run(ctx, func() (err error) {
		c.closed = true
		c.stopWaiting()
		c.cancelRecordFence()

		result.Next, err = c.release(ctx, minHoldEnd)
		if err != nil && !store.IsLoss(err) {
			return err
		}
		if revokeErr := c.cancelPendingCreates(ctx); revokeErr != nil {
			return revokeErr
		}
		return err
	})
	return result, err
}

// release removes the claim from the queue. It returns the token of the next holder if
// that belongs to this process.
func (c *claim) release(ctx context.Context, minHoldEnd time.Time) (next store.Token, err error) {
	if !c.admitted {
		q, err := c.refresh(ctx)
		switch {
		case err != nil:
			return next, err
		case c.entry == nil && c.wasReleased(q, minHoldEnd):
			return next, nil // only the response to the earlier attempt was lost
		case c.entry == nil:
			return next, q.lossError(c.Token())
		}
	}

	switch {
	case !c.admitted:
		if _, err := c.deleteEntry(ctx); err != nil {
			return next, err
		}
		return next, store.ErrTaken
	case time.Now().Before(minHoldEnd):
		err = c.leaveTombstone(ctx, minHoldEnd)
	default:
		next, err = c.deleteEntry(ctx)
	}

	if !errors.Is(err, errStale) {
		c.released = true
	}
	return next, err
}

// wasReleased reports whether an earlier attempt has released the claim, which has no entry
// in q. Only its tombstone proves that a minimum hold was stored.
func (c *claim) wasReleased(q *queue, minHoldEnd time.Time) bool {
	if !time.Now().Before(minHoldEnd) {
		return c.released
	}
	return q.head != nil && q.head.owner == c.Token() && q.head.value.Ended == store.LockMinHold
}

// deleteEntry returns the token of the head if the entry blocked it and it is a waiter of
// this process.
func (c *claim) deleteEntry(ctx context.Context) (next store.Token, err error) {
	response, err := c.store.kv.Txn(ctx).If(c.entry.unchanged()).Then(clientv3.OpDelete(c.entry.name)).Commit()
	switch {
	case err != nil:
		c.addPendingUpdate(c.entry.lease, err)
		return next, err
	case !response.Succeeded:
		return next, c.markStale()
	}

	if v := c.store.views.get(c.dir); v != nil {
		next = v.recordDeletion(c.entry, response.Header.GetRevision())
	}
	c.store.leases.recycle(c.entry.lease)
	c.forgetEntry()
	return next, nil
}

// leaveTombstone makes the entry block the lock until the minimum hold ends. After that
// time, any claim may delete the tombstone. Otherwise the tombstone expires with its
// lease.
func (c *claim) leaveTombstone(ctx context.Context, until time.Time) error {
	l, err := c.store.minHoldLease(ctx, c.spec.Key, until)
	if err != nil {
		return err
	}

	tombstone := value{
		Token: c.Token().Reveal(),
		Since: c.entry.value.Since,
		Note:  c.entry.value.Note,
		Base:  c.grantedBase(),
		Ended: store.LockMinHold,
		Until: until,
	}
	if _, err := c.update(ctx, tombstone, l); err != nil {
		return err
	}

	c.forgetEntry()
	return nil
}

func (c *claim) forgetEntry() {
	c.entry = nil
	c.admitted = false
	c.pendingUpdates = nil
}

// cancelPendingCreates revokes the leases under which a delayed request could still
// create an entry.
func (c *claim) cancelPendingCreates(ctx context.Context) error {
	for len(c.pendingCreates) > 0 {
		// A revocation can be delayed too, so the lease must never be reused. Keep only its
		// ID, which makes lessor.recycle ignore it.
		c.pendingCreates[0] = lease{id: c.pendingCreates[0].id}

		if err := c.store.leases.revoke(ctx, c.pendingCreates[0].id); err != nil {
			return err
		}
		c.pendingCreates = c.pendingCreates[1:]
	}
	return nil
}
