package record

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
)

// Backend stores records, and knows no lock rules. Its methods return the errors that they
// name, or a [*store.Error]. It may also implement [Appender], [GuardReader] and diagnosis.Reporter.
type Backend interface {
	// Load returns the latest committed record, and reads the store's clock. A missing record
	// has version 0. The error can be store.ErrKeyConflict, as from [Decode].
	Load(ctx context.Context, key store.Key) (Snapshot, error)

	// Swap replaces w.Old, or creates the record if w.Old has version 0. It fails with
	// ErrConflict if the record was changed or deleted since, even if it was created again.
	// The error can also be a [*ConflictError] or a [*GuardedError].
	Swap(ctx context.Context, w Write) (Snapshot, error)

	// Delete removes a record under the same condition as Swap. It must fail if a
	// transaction guards any grant of the record.
	Delete(ctx context.Context, old Snapshot) error

	// List returns one page of records, and the cursor of the next page. It omits records
	// that it cannot decode. The error can be store.ErrInvalidCursor.
	List(ctx context.Context, cursor string) (page []Snapshot, next string, err error)

	// ListUnused returns up to limit records whose Write.KeepUntil is before the given time.
	// The result may be out of date. It omits records that Delete would never remove.
	ListUnused(ctx context.Context, before time.Time, limit int) ([]Snapshot, error)

	// Watch reports the writes that match the filter, until ctx ends or the connection
	// fails. It calls ready when no further write can be missed. Until then, waiters poll.
	// The functions do not block.
	Watch(ctx context.Context, filter Filter, ready func(), changed func(Event)) error

	// Ping checks that records can be written, and reads the store's clock.
	Ping(ctx context.Context) (Reading, error)

	// Close closes the connections.
	Close()
}

// Appender is a Backend that can add waiters to an existing record without a condition.
// Otherwise a waiter must win a Swap to join, and can lose to a busy lock for a long time.
type Appender interface {
	// Append stores the arrivals beside the record, and raises its version. Every later
	// Snapshot includes them through [Record.Merge], and the next Swap removes them. The
	// error is ErrConflict if the record does not exist.
	Append(ctx context.Context, key store.Key, arrivals []Arrival) (Snapshot, error)
}

// Snapshot is one version of a record. It is never modified.
type Snapshot struct {
	Record
	Version int64   // rises with each write, also across a deletion or a loss of data
	Clock   Reading // zero if the response had none
	Native  any     // whatever else the backend needs for the next write
}

// Write is a new version of a record, with what a backend must know about it.
type Write struct {
	Old Snapshot
	New *Record

	// Occupied is the longest time for which a holder of New keeps the lock.
	Occupied time.Duration

	// KeepUntil is when the record becomes unused, on the store's clock. See ListUnused.
	KeepUntil time.Time

	// With Config.SendsNotifications: the other processes whose Watch must report this
	// write, and whether a Watch of the key must. Both are empty unless someone waits or
	// watches.
	NotifyProcesses []string
	NotifyWatchers  bool

	// With Config.Guards: all grants of New that a transaction may guard or still be guarding.
	Grants []Guardable

	// Unguarded lists the grants of Old that this write removes from Grants. Swap must
	// prove, atomically with the write, that no transaction guards them or ever will.
	Unguarded []store.Fence
}

// Guardable is a grant as an application's transaction sees it.
type Guardable struct {
	Fence store.Fence

	// Until is the time on the store's clock before which a new guard may begin. It is zero
	// if the grant was released or broken, or has expired.
	Until time.Time
}

// Reading says that the store's clock was between Time and Time+Resolution at some moment
// during the request.
type Reading struct {
	Time       time.Time
	Resolution time.Duration
}

// Filter selects the writes of one key, or those that have one process in Record.Notify.
type Filter struct {
	Key     store.Key
	Process string
}

// Event reports a write.
type Event struct {
	Key      store.Key
	Version  int64
	Snapshot *Snapshot // nil if the backend does not deliver records
	Left     bool      // the record was deleted, is unreadable or no longer matches the filter
}

// ErrConflict means that a write had no effect, because the record had changed.
var ErrConflict = errors.New("the record has changed")

// ConflictError is an [ErrConflict] from a backend that has read the record in the same request.
type ConflictError struct {
	Current Snapshot // as from Load, and newer than Write.Old
}

func (*ConflictError) Error() string { return ErrConflict.Error() }
func (*ConflictError) Unwrap() error { return ErrConflict }

// GuardedError means that a write had no effect, because open transactions guard some of
// Write.Unguarded. A backend must not wait for those transactions.
type GuardedError struct {
	Fences []store.Fence // the guarded grants; empty if the backend cannot tell them apart
}

func (e *GuardedError) Error() string {
	return fmt.Sprintf("open transactions guard the fencing tokens %v", e.Fences)
}

// Throttled returns the error for a request that the server refused because of its load.
// Until retryAfter has passed, the Store sends only renewals and releases.
func Throttled(retryAfter time.Duration) error {
	return &store.Error{Reason: store.ReasonBusy, Certain: true, Err: throttledError{retryAfter}}
}

type throttledError struct{ retryAfter time.Duration }

func (e throttledError) pause() time.Duration {
	return min(max(e.retryAfter, minThrottle), maxThrottle)
}

func (throttledError) Error() string           { return "the server is throttling this sidecar" }
func (e throttledError) PublicMessage() string { return e.Error() }
