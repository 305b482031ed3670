package kubernetes

import (
	"errors"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/kubetest"
	"github.com/locksidecar/locksidecar/internal/testutil/storetest"
)

// TestStore runs all cases on one server.
func TestStore(t *testing.T) {
	server := kubetest.Start(t)

	// The conformance cases have short timeouts, so they do not run beside the others.
	t.Run("conformance", func(t *testing.T) {
		open := func(t *testing.T, processes int) storetest.Fixture { return newTest(t, server).fixture(processes) }
		storetest.Conformance(t, open)
		storetest.SharedConformance(t, open)
	})

	for name, cases := range map[string]func(*test){
		"scan":        scanCases,
		"clocks":      clockCases,
		"leases":      leaseCases,
		"edits":       editCases,
		"permissions": permissionCases,
		"load":        loadCases,
		"cleanup":     cleanupCases,
		"binary":      binaryCases,
		"schedules":   scheduleCases,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cases(&test{T: t, server: server})
		})
	}
}

// conformanceLeases has the names of the keys that the conformance suite overwrites.
var conformanceLeases = map[store.Key]string{"a/lock": "lock-a-lock--fwfq5xppj4jsfqtz"}

func (t *test) fixture(processes int) storetest.Fixture {
	fixture := storetest.Fixture{
		Put:  func(key store.Key, value string, ttl time.Duration) { t.put(conformanceLeases[key], value, ttl) },
		Wipe: t.namespace.Wipe,
	}
	for range processes {
		fixture.Stores = append(fixture.Stores, t.open(process{unlimited: true}))
	}
	return fixture
}

func scanCases(t *test) {
	t.run("a scan is paged", func(t *test) { storetest.ScanIsPaged(t.T, t.open(process{unlimited: true}), 160) })
	t.run("a scan describes minimum holds", func(t *test) { storetest.ScanDescribesMinHolds(t.T, t.open(process{unlimited: true})) })

	t.run("a cursor that the server did not issue is invalid", func(t *test) {
		if _, err := t.open(process{}).Scan(t.context(), "made up"); !errors.Is(err, store.ErrInvalidCursor) {
			t.Errorf("Scan = %v, want ErrInvalidCursor", err)
		}
	})
}
