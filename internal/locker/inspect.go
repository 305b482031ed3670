package locker

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
)

// listConcurrency is the number of Inspect requests that InspectAll has in flight.
const listConcurrency = 64

// maxScannedMinHolds bounds the memory of a scan that is not divided into pages.
const maxScannedMinHolds = 10_000

// Inspect reads the state of a lock from the store. For a free key, Refusal also reports
// that this sidecar refuses new locks.
func (l *Locker) Inspect(ctx context.Context, key store.Key) (store.LockInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, l.cfg.StoreTimeout)
	defer cancel()

	start := time.Now()
	info, err := l.store.Inspect(ctx, key)
	l.cfg.Observer.Called("inspect", time.Since(start), err)
	if err == nil && info.State == store.LockFree && info.Refusal == nil {
		info.Refusal = l.table.refusalOfNewLocks()
	}
	return info, err
}

// refusalOfNewLocks returns ErrDraining, ErrShuttingDown, ErrTooManyLocks or nil.
func (t *table) refusalOfNewLocks() error {
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.refusal != nil {
		return t.refusal
	}
	return t.checkLimitsLocked(&claim{})
}

// StoredLock is a lock in the store, held by any pod.
type StoredLock struct {
	Key store.Key
	store.LockInfo
}

// Scan reads keys that may be locked, starting at the cursor. It continues until the
// store's scan ends, or enough returns true for the number of keys so far. The keys are
// sorted and distinct. On error, some are missing.
func (l *Locker) Scan(ctx context.Context, cursor string, enough func(keys int) bool) (store.KeyPage, error) {
	found := store.KeyPage{Next: cursor, MinHolds: make(map[store.Key]store.LockInfo)}
	var failure error
	for {
		requestCtx, cancel := context.WithTimeout(ctx, l.cfg.StoreTimeout)
		page, err := l.store.Scan(requestCtx, found.Next)
		cancel()

		failure = cmp.Or(failure, err)
		found.Next = page.Next
		for _, key := range page.Keys {
			// The key may be a slice of a much longer name in the store.
			found.Keys = append(found.Keys, store.Key(strings.Clone(string(key))))
		}
		if len(found.MinHolds) < maxScannedMinHolds {
			maps.Copy(found.MinHolds, page.MinHolds)
		}
		if found.Next == "" || enough(len(found.Keys)) {
			break
		}
	}

	slices.Sort(found.Keys)
	found.Keys = slices.Compact(found.Keys)
	return found, failure
}

// InspectAll returns the state of those keys that are locked, in the given order. On
// error, it also returns those that it could read. It does not read the keys in known.
func (l *Locker) InspectAll(ctx context.Context, keys []store.Key, known map[store.Key]store.LockInfo) ([]StoredLock, error) {
	locks := make([]StoredLock, len(keys))
	var errs [listConcurrency]error
	var workers sync.WaitGroup
	for worker := range min(listConcurrency, len(keys)) {
		workers.Go(func() {
			for i := worker; i < len(keys) && errs[worker] == nil; i += listConcurrency {
				info, ok := known[keys[i]]
				if !ok {
					info, errs[worker] = l.Inspect(ctx, keys[i])
				}
				locks[i] = StoredLock{Key: keys[i], LockInfo: info}
			}
		})
	}
	workers.Wait()

	locks = slices.DeleteFunc(locks, func(lock StoredLock) bool {
		return lock.State == "" || lock.State == store.LockFree || lock.State == store.LockUnknown
	})
	return locks, cmp.Or(errs[:]...)
}
