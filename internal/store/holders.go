package store

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"
)

// HolderReader reports who holds a lock. The results are advisory.
type HolderReader interface {
	// Holders reads the grants that occupy a lock, ordered by fencing token. The result
	// is empty if the lock is free. It can include a claim that has yet to accept an
	// offer, with its final fencing token or none. The error can be ErrKeyConflict.
	Holders(ctx context.Context, key Key) ([]Grant, error)

	// Watch calls changed after each grant, release, break or new note of the lock, and
	// whenever it may have missed one, as when it has connected. It returns when ctx is
	// done. changed must not block.
	//
	// Notifications only reduce latency. They can be lost or spurious, and there need
	// be none for an expiry or for a write by another program. The
	// caller must therefore also call Holders every WatchPollInterval, and a store may
	// rely on those calls to know that the key is still watched.
	Watch(ctx context.Context, key Key, changed func())
}

// ErrMissingVotes is the cause of an [Error] if a majority of the servers has responded, but the
// result depends on the others.
var ErrMissingVotes = errors.New("too few votes were confirmed")

// WatchPollInterval is the longest time between two reads of a watched key.
const WatchPollInterval = time.Second

// Grant is one holder of a lock in the store, or the tombstone that replaced it.
type Grant struct {
	State LockState // LockHeld, LockBroken or LockMinHold

	// Token identifies this grant among those of the lock. Break accepts it for a held
	// grant. In any state, a claim that adopts it can release the grant.
	Token Token

	Holder    *Holder // nil unless locksidecar wrote the value
	Fence     Fence   // as reported to the holder; 0 if unknown
	Limit     Limit
	ExpiresIn time.Duration // 0 if unknown
}

// SortGrants orders grants by fencing token. Those without one are usually the newest, and
// come last.
func SortGrants(grants []Grant) {
	slices.SortStableFunc(grants, func(a, b Grant) int {
		return cmp.Compare(cmp.Or(a.Fence, MaxFence), cmp.Or(b.Fence, MaxFence))
	})
}
