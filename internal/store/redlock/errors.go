package redlock

import (
	"errors"

	"github.com/locksidecar/locksidecar/internal/store"
)

// Errors of one node.
var (
	errPending = &store.Error{Reason: store.ReasonTimeout, Err: errors.New("no response yet")}
	errNotSent = &store.Error{Reason: store.ReasonTimeout, Certain: true, Err: errors.New("request not sent")}
	errSkipped = &store.Error{Reason: store.ReasonUnavailable, Certain: true, Err: errors.New("skipped because it is unresponsive")}
)

// Errors of an acquire that is neither granted nor refused.
var (
	errSplit        = &store.Error{Reason: store.ReasonNoQuorum, Certain: true, Err: errors.New("votes are split")}
	errMissingVotes = &store.Error{Reason: store.ReasonNoQuorum, Certain: true, Err: store.ErrMissingVotes}
)

// errStillWaiting replaces those errors for a waiter. It is not certain, so the caller repeats
// Acquire instead of failing the request.
var errStillWaiting = &store.Error{Reason: store.ReasonNoQuorum, Err: errors.New("no majority has voted yet")}

// isRejection reports whether err is ErrTaken, ErrGone or ErrKeyConflict.
func isRejection(err error) bool {
	return store.IsLoss(err) || errors.Is(err, store.ErrKeyConflict)
}

// reasonOf returns why a request to a node failed. It returns "" for a success or a
// rejection (see isRejection).
func reasonOf(err error) store.Reason {
	if err == nil || isRejection(err) {
		return ""
	}
	if failure, ok := errors.AsType[*store.Error](err); ok {
		return failure.Reason
	}
	return store.ReasonFailed
}

// isUnreachable reports whether err means that the node did not serve the request.
func isUnreachable(err error) bool {
	reason := reasonOf(err)
	return reason == store.ReasonTimeout || reason == store.ReasonUnavailable || reason == store.ReasonBroken
}

// isUnknown reports whether a failed request may have been executed, or may still be.
func isUnknown(err error) bool {
	return err != nil && !store.IsCertain(err)
}
