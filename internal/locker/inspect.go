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

// listConcurrency is the number of requests that a listing has in flight.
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
	return t.checkLimitsLocked(&Request{})
}

// StoredLock is a lock in the store, held by any pod.
type StoredLock struct {
	Key store.Key
	store.LockInfo
}

// Scan reads keys that may be locked, starting at the cursor. It continues until the
// store's scan ends, or enough, which is called after each request, returns true. The keys and
// jobs are sorted and distinct. On error, some are missing.
func (l *Locker) Scan(ctx context.Context, cursor string, enough func(found store.KeyPage) bool) (store.KeyPage, error) {
	found := store.KeyPage{Next: cursor, MinHolds: make(map[store.Key]store.LockInfo)}
	var failure error
	for {
		requestCtx, cancel := context.WithTimeout(ctx, l.cfg.StoreTimeout)
		page, err := l.store.Scan(requestCtx, found.Next)
		cancel()

		failure = cmp.Or(failure, err)
		found.Next = page.Next
		found.Keys = appendClones(found.Keys, page.Keys)
		found.Jobs = appendClones(found.Jobs, page.Jobs)
		if len(found.MinHolds) < maxScannedMinHolds {
			maps.Copy(found.MinHolds, page.MinHolds)
		}
		if found.Next == "" || enough(found) {
			break
		}
	}

	slices.Sort(found.Keys)
	found.Keys = slices.Compact(found.Keys)
	slices.Sort(found.Jobs)
	found.Jobs = slices.Compact(found.Jobs)
	return found, failure
}

// appendClones copies the keys, because each may be a slice of a much longer name in the store.
func appendClones(list, keys []store.Key) []store.Key {
	for _, key := range keys {
		list = append(list, store.Key(strings.Clone(string(key))))
	}
	return list
}

// InspectAll returns the state of those keys that are locked, in the given order. On
// error, it also returns those that it could read. It does not read the keys in known.
func (l *Locker) InspectAll(ctx context.Context, keys []store.Key, known map[store.Key]store.LockInfo) ([]StoredLock, error) {
	locks := make([]StoredLock, len(keys))
	err := readInParallel(len(keys), func(i int) (err error) {
		info, ok := known[keys[i]]
		if !ok {
			info, err = l.Inspect(ctx, keys[i])
		}
		locks[i] = StoredLock{Key: keys[i], LockInfo: info}
		return err
	})

	locks = slices.DeleteFunc(locks, func(lock StoredLock) bool {
		return lock.State == "" || lock.State == store.LockFree || lock.State == store.LockUnknown
	})
	return locks, err
}

// readInParallel calls read for each index below n. After an error, it omits some.
func readInParallel(n int, read func(i int) error) error {
	var errs [listConcurrency]error
	var workers sync.WaitGroup
	for worker := range min(listConcurrency, n) {
		workers.Go(func() {
			for i := worker; i < n && errs[worker] == nil; i += listConcurrency {
				errs[worker] = read(i)
			}
		})
	}
	workers.Wait()
	return cmp.Or(errs[:]...)
}
