package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/locksidecar/locksidecar/client/internal/transport"
)

const (
	minKeep = time.Second
	maxKeep = 366 * 24 * time.Hour

	// A success is recorded again at recordInterval, for at most recordTimeout.
	recordInterval = 250 * time.Millisecond
	recordTimeout  = time.Minute
)

// Once calls work unless it has already succeeded for this key and ID, in any pod. While
// another client runs it, Once waits for the outcome. If that run fails or its process dies,
// the next caller runs the work. Runs with different IDs do not exclude each other.
//
// If work returns nil, Once records the success for 24 hours, or for the period of [Keep].
// ran reports whether work was called. Errors are those of [Client.Do], and [ErrUnavailable]
// with ran set if the success could not be recorded within a minute. After any error, and after
// a crash just before the record, the work can run again.
//
// If ctx has ended before work returns, Once records nothing, and returns the error of work or
// else the context's cause. Nor does it record work that can have noticed a loss. Commit any
// transaction before work returns, because a later rollback does not undo the record.
func (c *Client) Once(ctx context.Context, key, id string, work Work, options ...Option) (ran bool, err error) {
	s := newSettings(options)
	s.params.Set("id", id)

	// The sidecar would reject it only after the work has run.
	if s.keep != nil && (*s.keep < minKeep || *s.keep > maxKeep) {
		return false, &Error{Code: transport.CodeInvalidKeep, Title: "invalid keep", Detail: fmt.Sprintf("keep must be from 1s to 366 days, got %v", *s.keep)}
	}

	lock, err := c.acquire(ctx, key, s)
	if Code(err) == transport.CodeDone {
		return false, nil
	}
	if err != nil {
		return false, err
	}

	return true, joinLoss(lock.run(func(workCtx context.Context, lock *Lock) error {
		if err := work(observedContext{workCtx, &lock.observed}, lock); err != nil {
			return err
		}
		if ctx.Err() != nil { // the work was told to stop, and may have returned early
			return context.Cause(ctx)
		}
		return lock.releaseAsDone(s.keep)
	}))
}

// observedContext notes whether its user can know that it was canceled.
type observedContext struct {
	context.Context
	observed *atomic.Bool
}

func (c observedContext) Done() <-chan struct{} {
	c.observed.Store(true)
	return c.Context.Done()
}

func (c observedContext) Err() error {
	err := c.Context.Err()
	if err != nil {
		c.observed.Store(true)
	}
	return err
}

// Value can show a cancellation too, because [context.Cause] uses it.
func (c observedContext) Value(key any) any {
	value := c.Context.Value(key)
	if _, isContext := value.(context.Context); isContext {
		c.observed.Store(true)
	}
	return value
}

// releaseAsDone releases the lock and records the success of its run.
func (l *Lock) releaseAsDone(keep *time.Duration) error {
	params := l.handle()
	params.Set("done", "true")
	if keep != nil {
		params.Set("keep", formatDuration(*keep))
	}

	recorded := false
	err := l.finish(func(loss error) error {
		if l.preventsRecord(loss) {
			return loss
		}
		recorded = true
		return l.record(params)
	})
	if err == nil && !recorded {
		return l.Err() // the work has released the lock itself
	}
	return err
}

// preventsRecord reports whether a loss, which may be nil, keeps finished work from counting
// as a success.
func (l *Lock) preventsRecord(loss error) bool {
	return loss != nil && (l.observed.Load() || !l.outlasted(loss))
}

// outlasted reports whether the sidecar has kept the lock beyond a loss that only this
// client's timer has declared, as happens while this process is paused.
func (l *Lock) outlasted(loss error) bool {
	lost, _ := errors.AsType[*Error](loss)
	if lost.Cause != "expired" && lost.Cause != "max_hold" && lost.Cause != "shutdown" {
		return false
	}

	// A lock that is really ending is still valid for the margin.
	current, err := l.client.check(l.stream.grant)
	return err == nil && millis(current.ValidForMS) > 2*l.margin
}

// check asks the sidecar for the validity of a grant. That needs no store request.
func (c *Client) check(granted grant) (transport.Validity, error) {
	ctx, cancel := c.withTimeout(context.Background(), releaseTimeout)
	defer cancel()

	var current transport.Validity
	_, err := c.call(ctx, http.MethodGet, "/locks/"+granted.Key, granted.handle(), &current)
	return current, err
}

// prepareRecord makes sure that a connection for the record is open for as long as the stream
// is read. If it fails, the work must not start.
func (c *Client) prepareRecord(stream *stream) error {
	if c.calls.isEmpty() || c.calls.claimRefresh() {
		if _, err := c.check(stream.grant); errors.As(err, new(*UnreachableError)) {
			return err
		}
	}

	stream.Events.OnLine = func() {
		if c.calls.claimRefresh() {
			go func() { _, _ = c.check(stream.grant) }()
		}
	}
	return nil
}

// record repeats the release until its outcome is known.
func (l *Lock) record(params url.Values) error {
	deadline := time.Now().Add(recordTimeout)
	var unanswered error
	for {
		err := l.sendRelease(params)
		refused, _ := errors.AsType[*Error](err)
		switch {
		case err == nil:
			return nil
		case unanswered != nil && refused != nil && refused.Cause == "revoked":
			// The grant is gone, and the request without a response may have released it.
			return notRecorded(unanswered)
		case errors.Is(err, ErrLost):
			return err
		case !Temporary(err), time.Now().After(deadline):
			return notRecorded(err)
		case refused == nil:
			unanswered = err
		}
		time.Sleep(recordInterval)
	}
}

func notRecorded(err error) error {
	return fmt.Errorf("the work succeeded, but the store has not confirmed the record, so it may run again: %w", err)
}
