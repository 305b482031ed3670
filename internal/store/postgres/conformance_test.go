package postgres

import (
	"testing"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/postgrestest"
	"github.com/locksidecar/locksidecar/internal/testutil/recordtest"
	"github.com/locksidecar/locksidecar/internal/testutil/storetest"
)

func TestConformance(t *testing.T) {
	server := postgrestest.Start(t, "max_connections=300")
	runConformance(t, func() Config { return newConfig(server.URL()) })
}

func TestConformanceThroughPgBouncer(t *testing.T) {
	server := postgrestest.Start(t, "max_connections=300")
	pooler := postgrestest.StartPooler(t, server.Addr())
	runConformance(t, func() Config {
		c := newConfig(pooler.URL())
		c.ListenURL = fixed(server.URL())
		return c
	})
}

func runConformance(t *testing.T, newConfig func() Config) {
	fixture := func(t *testing.T, processes int) storetest.Fixture {
		c := newConfig()
		var stores []store.Store
		for range processes {
			stores = append(stores, open(t, c).Store)
		}
		return recordtest.Fixture(t, open(t, c).backend, stores)
	}
	storetest.Conformance(t, fixture)
	storetest.SharedConformance(t, fixture)

	t.Run("a scan has pages", func(t *testing.T) {
		t.Parallel()
		storetest.ScanIsPaged(t, open(t, newConfig()).Store, store.ScanSize+50)
	})
	t.Run("a scan describes minimum holds", func(t *testing.T) {
		t.Parallel()
		storetest.ScanDescribesMinHolds(t, open(t, newConfig()).Store)
	})
}
