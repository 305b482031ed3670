package robustness

import (
	"fmt"
	"testing"
)

// TestLiveness injects one fault at a time into the stores that keep records. Their own
// faults count as outages in the generated scenarios, which excuses most failures.
func TestLiveness(t *testing.T) {
	for _, store := range selectedRecordStores(t) {
		for _, f := range livenessFaults[store.name] {
			for _, seed := range seedsOfSingleScenario(t, store, 1) {
				t.Run(fmt.Sprint(store.name, "/", f.name, "/", seed), func(t *testing.T) {
					t.Parallel()
					testScenario(t, livenessScenario(store, f, seed))
				})
			}
		}
	}
}

func TestEveryRecordStoreHasLivenessFaults(t *testing.T) {
	for _, store := range recordKinds {
		if len(livenessFaults[store.name]) == 0 {
			t.Errorf("livenessFaults has none for %s", store.name)
		}
	}
}
