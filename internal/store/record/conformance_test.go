package record_test

import (
	"testing"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/recordtest"
	"github.com/locksidecar/locksidecar/internal/testutil/storetest"
)

func TestConformance(t *testing.T) {
	for _, kind := range kinds {
		t.Run(kind.name, func(t *testing.T) {
			storetest.ConformanceInVirtualTime(t, func(t *testing.T, processes int) storetest.Fixture {
				w := newWorld(t, kind)
				var stores []store.Store
				for range processes {
					stores = append(stores, w.newProcess())
				}
				return recordtest.Fixture(t, w.backend, stores)
			})
		})
	}
}
