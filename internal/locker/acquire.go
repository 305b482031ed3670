package locker

import (
	"context"
	"errors"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
)

// Acquire acquires a lock, waiting in its queue for at most r.Wait. It retries
// requests with an unknown outcome for one more store timeout. If r.Owner already
// holds the lock, Acquire returns that grant, and repeated is true. If it is still
// acquiring the lock, Acquire first waits briefly for that request to end. Before all of
// that, it may wait for a container's hook; see hook.go.
//
// After a success the caller must call Disconnected exactly once, when the client's
// connection ends. Status.ID is 0 if that connection does not affect the lock.
//
// The errors are *HeldError, *MismatchError, store.ErrKeyConflict, ErrOwnerBusy,
// ErrTooManyLocks, ErrTooManyWaiters, ErrShuttingDown, ErrDraining, ErrNotRecorded,
// ErrAcquireUnresolved, ErrCallerGone (ctx is done), ErrContainerExited,
// store.ErrLimitUnsupported, and a *store.Error for which store.IsCertain is true. After
// an error, whatever the store may have granted is released.
func (l *Locker) Acquire(ctx context.Context, r Request) (status Status, repeated bool, err error) {
	if r.Once && l.cfg.OnRunID != nil {
		l.cfg.OnRunID()
	}
	if r.ReceivedAt == 0 {
		r.ReceivedAt = l.cfg.Now()
	}

	start := time.Now()
	repeated, err = l.acquire(ctx, &r, &status)
	l.flushJournal()

	l.cfg.Observer.Acquired(repeated, err, time.Since(start))
	return status, repeated, err
}

// acquire writes the grant to status. Request and Status are passed by pointer, because
// copies would enlarge the stack that each waiter keeps while it waits.
func (l *Locker) acquire(ctx context.Context, r *Request, status *Status) (repeated bool, err error) {
	// Check the owner and the limits, and add a claim.
	admitted, err := l.admit(ctx, r)
	if err != nil {
		return false, err
	}
	if admitted.existing != nil {
		*status = *admitted.existing
		return true, nil
	}

	// After any error, release whatever the claim has in the store.
	c := admitted.claim
	defer func() {
		if err != nil {
			l.table.abortAcquire(c, err)
		}
	}()

	// The store must not refuse the claim because of a lock that no client holds.
	if err := l.awaitReleases(ctx, admitted); err != nil {
		return false, err
	}

	// Journal the claim first, so that a restarted sidecar can release it.
	if l.writeRecord(c) != nil {
		return false, ErrNotRecorded
	}

	// Ask the store until it grants the lock. A waiter sleeps between its requests.
	for {
		step, err := l.table.nextPollStep(c)
		if err != nil {
			return false, err // the wait has timed out, or the sidecar refuses new locks
		}
		if step.granted {
			break
		}

		if step.sleep > 0 {
			step.await(ctx)
		} else if err := l.sendAcquire(c, step); err != nil {
			return false, err
		}
		if ctx.Err() != nil {
			return false, ErrCallerGone
		}
	}

	// Journal that a client may hold the lock, and pass it to the watchdog.
	if l.writeRecord(c) != nil {
		return false, ErrAcquireUnresolved
	}
	if ctx.Err() != nil {
		return false, ErrCallerGone
	}
	return false, l.table.commitAcquire(c, status)
}

// sendAcquire sends one request and applies its result. The client cannot cancel it, because
// that would make the outcome unknown. An error ends the acquisition.
func (l *Locker) sendAcquire(c *claim, step pollStep) error {
	send := func() error {
		ctx, cancel := context.WithTimeout(context.Background(), step.timeout)
		defer cancel()

		result, err := c.remote.Acquire(ctx, step.minFence)
		return l.table.finishPoll(c, step, result, err)
	}
	if !step.saveMemory {
		return send()
	}

	// A store request doubles the stack of its goroutine, and a waiter or a bound lock would
	// keep that memory.
	done := make(chan error)
	go func() { done <- send() }()
	return <-done
}

// commitAcquire makes a granted claim the holder and writes its status. It fails if
// the grant is unusable.
func (t *table) commitAcquire(c *claim, status *Status) error {
	t.mu.Lock()
	defer t.mu.Unlock()

	now := t.cfg.Now()
	t.syncKeyLocked(c.Key, now)
	newer := func(holder *claim) bool { return holder.Fence > c.Fence && holder.excludes(c) }

	switch {
	case t.fromExitedContainerLocked(&c.Request):
		return ErrContainerExited
	case !c.hasValidGrant(now):
		return ErrAcquireUnresolved
	case find(t.keys[c.Key].holders, newer) != nil:
		// The store lost this grant and made another before the response arrived.
		return ErrAcquireUnresolved
	case t.refusal == ErrShuttingDown:
		return ErrShuttingDown
	case t.counts[stateHeld] >= t.cfg.MaxHeld:
		// Grants on other store partitions have reached the limit since the admission.
		return ErrTooManyLocks
	}

	t.pollNextIfUnnotifiedLocked(c, now)
	t.holdLocked(c, t.leaseSpecLocked(c), now)
	t.promotePollerLocked(c.Key, now)
	*status = t.connectLocked(c, c.Bound, now)
	return nil
}

// abortAcquire ends a failed acquisition. It releases the lock or queue entry that
// the claim may have in the store.
func (t *table) abortAcquire(c *claim, cause error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	switch {
	case errors.Is(cause, store.ErrKeyConflict):
		t.cfg.Observer.Orphan()
		t.cfg.Log.Warn("the key holds a value that is not a lock", "key", c.Key, "err", cause,
			"advice", "find the program that wrote the value, then delete the value or use another key")
	case errors.Is(cause, ErrAcquireUnresolved):
		t.cfg.Log.Warn("acquire outcome unknown; releasing the claim", "key", c.Key, "err", cause)
	}

	now := t.cfg.Now()
	if c.mayBeInStore() {
		c.MinHold = 0
		t.endLocked(c, stateReleasing, now)
		t.scheduleReleaseLocked(c, now)
	} else {
		t.transitionLocked(c, stateDone)
	}
	t.promotePollerLocked(c.Key, now)
}
