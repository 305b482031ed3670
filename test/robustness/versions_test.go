package robustness

import (
	"fmt"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

// fixedVersionSeeds are odd, so they combine faults.
var fixedVersionSeeds = map[string]uint64{"postgres": 237, "pgbouncer": 21, "kubernetes": 10309}

// TestMixedVersions runs an earlier release beside the binary under test, as during a
// rollout. Each version gets the busiest sidecar, number 0, in one scenario.
func TestMixedVersions(t *testing.T) {
	stores := selectedRecordStores(t)
	old, err := sidecartest.BuildCommit(oldCommit, oldVersion)
	if err != nil {
		t.Fatal(err)
	}

	start := func(name string, s scenario) {
		t.Run(fmt.Sprint(s.store.name, "/", name, "/", s.seed), func(t *testing.T) {
			t.Parallel()
			testScenario(t, s)
		})
	}
	for _, store := range stores {
		for _, seed := range seedsOfSingleScenario(t, store, fixedVersionSeeds[store.name]) {
			start("generated", generate(store, seed).withOldSidecars(old, 1, 2))
			start("queue", mixedQueueScenario(store, seed).withOldSidecars(old, 0))
		}
	}
}
