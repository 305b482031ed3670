// Package recordtest has helpers for tests of record backends.
package recordtest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/record"
	"github.com/locksidecar/locksidecar/internal/testutil/storetest"
)

const maxPutAttempts = 100

// Fixture returns a conformance fixture for stores whose records b can reach.
func Fixture(t testing.TB, b record.Backend, stores []store.Store) storetest.Fixture {
	return storetest.Fixture{
		Stores:          stores,
		RemembersStalls: true,
		Put: func(key store.Key, value string, ttl time.Duration) {
			if err := Put(b, key, value, ttl); err != nil {
				t.Fatalf("cannot overwrite %q: %v", key, err)
			}
		},
		Wipe: func() {
			if err := Wipe(b); err != nil {
				t.Fatalf("cannot delete the records: %v", err)
			}
		},
	}
}

// Put replaces a key's holders with a foreign value, without expiry if ttl is 0.
func Put(b record.Backend, key store.Key, value string, ttl time.Duration) error {
	for range maxPutAttempts {
		old, err := b.Load(context.Background(), key)
		if err != nil {
			return err
		}

		end := old.Clock.Time.Add(ttl)
		until := record.Deadline{For: ttl.Microseconds(), End: end.UnixMicro(), Latest: end.UnixMicro(), Wall: end.UnixMicro()}
		if ttl == 0 {
			until = record.Deadline{For: record.Forever}
		}

		next := old.Record
		next.Seq++
		next.Holders = []record.Holder{{Token: value, Until: until, Foreign: true}}
		w := record.Write{Old: old, New: &next, Occupied: ttl, KeepUntil: end.Add(record.DefaultRetention)}
		if _, err := b.Swap(context.Background(), w); !errors.Is(err, record.ErrConflict) {
			return err
		}
	}
	return record.ErrConflict
}

// Wipe deletes the first page of records.
func Wipe(b record.Backend) error {
	page, _, err := b.List(context.Background(), "")
	for _, r := range page {
		err = errors.Join(err, b.Delete(context.Background(), r))
	}
	return err
}
