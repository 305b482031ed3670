package robustness

import (
	"fmt"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/stores"
)

// TestMixedVersions runs the latest release beside the binary under test, as during a rollout.
func TestMixedVersions(t *testing.T) {
	selectedStores(t) // skips the test unless the suite runs

	// Parallel tests start after all others, so no compiler competes with a scenario.
	latest := sidecartest.LatestRelease()
	binary, err := latest.Build()
	if err != nil {
		t.Fatal(err)
	}
	t.Parallel()

	unreleased := stores.SkipIf("no release supports it", func(k *stores.Kind) bool { return !k.SupportedBy(latest) })
	forEachStore(t, exceptPooler.And(unreleased), func(t *testing.T, store storeKind) {
		t.Parallel()
		testBeside(t, store, oldRelease{version: latest.Version, binary: binary})
	})
}

func testBeside(t *testing.T, store storeKind, old oldRelease) {
	for _, seed := range seedsOfSingleScenario(t, store.oddSeed) {
		runInTurn(t, fmt.Sprint("generated/", seed), func(t *testing.T) { testScenario(t, generate(store, seed).withOldSidecars(old, 1, 2)) })

		// The generated faults of these stores excuse a wrong order. Sidecar 0 is the busiest.
		if store.Records {
			runInTurn(t, fmt.Sprint("queue/", seed), func(t *testing.T) { testScenario(t, mixedQueueScenario(store, seed).withOldSidecars(old, 0)) })
		}
	}
}
