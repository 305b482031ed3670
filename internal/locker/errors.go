package locker

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/locksidecar/locksidecar/internal/renewer"
	"github.com/locksidecar/locksidecar/internal/store"
)

// Errors that the Locker returns in addition to those of the store.
var (
	ErrNotHeld        = errors.New("this sidecar does not hold the lock")
	ErrOwnerMismatch  = errors.New("another worker holds the lock")
	ErrAmbiguous      = errors.New("this sidecar has several grants of the lock")
	ErrOwnerBusy      = errors.New("this owner is already acquiring the lock")
	ErrTooManyLocks   = errors.New("too many locks")
	ErrTooManyWaiters = errors.New("too many waiters")
	ErrShuttingDown   = errors.New("the sidecar is shutting down")
	ErrDraining       = errors.New("the sidecar is draining")
	ErrCallerGone     = errors.New("the client disconnected")

	// ErrContainerExited ends the requests of a container that has exited; see ContainerExited.
	ErrContainerExited = fmt.Errorf("%w: its container has exited", ErrCallerGone)

	// ErrReleaseBacklog means that too many releases are waiting for the store.
	ErrReleaseBacklog = fmt.Errorf("%w: their releases are pending", ErrTooManyLocks)

	// ErrNotRecorded means that the journal write failed, so no request was sent.
	ErrNotRecorded = errors.New("cannot record the lock in the state directory")

	// ErrAcquireUnresolved means that the store may have granted the lock. The client
	// does not hold it, and the claim is being released.
	ErrAcquireUnresolved = errors.New("the store did not confirm the acquisition in time")

	// ErrExtendUnconfirmed means that the store may have extended the lock. The
	// previous terms and validity still apply.
	ErrExtendUnconfirmed = errors.New("the store did not confirm the renewal in time")
)

// HeldError reports that another client holds the lock.
type HeldError struct {
	store.LockInfo
	Key      store.Key
	HeldHere bool // a holder is a client of this sidecar
	TimedOut bool // the wait time elapsed
	Done     bool // the run has succeeded; see Request.Once

	RenewedUntil RenewalEnd
}

// RenewalEnd says what ends the renewal of an unbound lock that this sidecar holds. The store
// knows only the remaining TTL, which suggests that such a lock is about to expire.
type RenewalEnd uint8

const (
	NotRenewedHere        RenewalEnd = iota // the sidecar renews no unbound grant of the key
	UntilReleaseOrMaxHold                   // each such grant has a maximum hold
	UntilRelease
)

func (e *HeldError) Error() string { return "the lock is held" }

// MismatchError names a parameter of a repeated request that differs from the grant.
type MismatchError struct{ Parameter string }

func (e *MismatchError) Error() string {
	return "this owner holds the lock with a different " + e.Parameter
}

// Cause says why a lock was lost.
type Cause string

const (
	CauseExpired  Cause = "expired"  // it was not renewed in time
	CauseTaken    Cause = "taken"    // the key holds another token
	CauseGone     Cause = "gone"     // the key disappeared in a flush, eviction or failover
	CauseMaxHold  Cause = "max_hold" // it reached its maximum hold
	CauseShutdown Cause = "shutdown" // the sidecar stopped
	CauseRevoked  Cause = "revoked"  // another client forced its release

	// CauseBroken means that the key is blocked for the rest of the lock's TTL, so no work
	// can overlap. Clients have always received CauseTaken for that, and still do.
	CauseBroken Cause = "broken"
)

// Causes lists every Cause of a LostError.
var Causes = []Cause{CauseExpired, CauseTaken, CauseGone, CauseMaxHold, CauseShutdown, CauseRevoked}

// ReportedCauses lists every Cause in the log and the metrics.
var ReportedCauses = append(slices.Clone(Causes), CauseBroken)

// foundInStore reports whether the store has said that the claim no longer holds the lock.
func (c Cause) foundInStore() bool { return c == CauseTaken || c == CauseGone || c == CauseBroken }

// causeOf maps a loss reported by the watchdog or the store to its Cause.
func causeOf(err error) Cause {
	switch {
	case errors.Is(err, renewer.ErrExpired):
		return CauseExpired
	case errors.Is(err, renewer.ErrMaxHold):
		return CauseMaxHold
	case errors.Is(err, store.ErrBroken):
		return CauseBroken
	case errors.Is(err, store.ErrTaken):
		return CauseTaken
	default:
		return CauseGone
	}
}

// LostError reports that a grant of this sidecar was lost.
type LostError struct {
	Fence  store.Fence
	Cause  Cause
	LostAt time.Time
	Broken bool // CauseTaken stands for CauseBroken

	// MaxValidity is the restart guard's period, if that has ended the lock before its TTL.
	MaxValidity time.Duration
}

func newLostError(grant *Grant, cause Cause, at time.Time) *LostError {
	lost := &LostError{Fence: grant.Fence, Cause: cause, LostAt: at}
	switch cause {
	case CauseBroken:
		lost.Cause = CauseTaken
		lost.Broken = true
	case CauseExpired:
		lost.MaxValidity = grant.MaxValidity
	}
	return lost
}

// reportedCause returns the cause for the log and the metrics.
func (e *LostError) reportedCause() Cause {
	if e.Broken {
		return CauseBroken
	}
	return e.Cause
}

func (e *LostError) Error() string { return "the lock was lost: " + string(e.Cause) }

// UnconfirmedError reports that the store has not confirmed a release yet. The lock
// is no longer renewed, and the release is being retried.
type UnconfirmedError struct {
	FreeWithin time.Duration // until the lock's TTL ends at the latest
}

func (e *UnconfirmedError) Error() string { return "the store has not confirmed the release yet" }
