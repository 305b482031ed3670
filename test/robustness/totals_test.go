package robustness

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"

	"github.com/locksidecar/locksidecar/test/robustness/history"
)

// The totals of each store span all tests, because some tests have only one scenario.
var (
	totalsMu sync.Mutex
	totals   = make(map[string]history.Totals)
)

func addToTotals(store storeKind, h history.History) {
	totalsMu.Lock()
	defer totalsMu.Unlock()

	if totals[store.Name] == nil {
		totals[store.Name] = make(history.Totals)
	}
	totals[store.Name].Add(h)
}

// reportOwnTotals checks the minimums of a store's only scenario, so that a miss gets a second run.
func reportOwnTotals(t *testing.T, timing *timingFailures, h history.History) {
	own := make(history.Totals)
	own.Add(h)
	missed, _ := own.Check()
	for _, text := range missed {
		timing.errorf("%s violates workload: %s", t.Name(), text)
	}
}

// checkTotals reports whether the random workloads have reached their minimums on each store. All
// tests must have ended.
func checkTotals() (ok bool) {
	ok = true
	for _, store := range slices.Sorted(maps.Keys(totals)) {
		missed, met := totals[store].Check()
		if testing.Verbose() {
			for _, text := range met {
				fmt.Printf("in all scenarios of %s, %s\n", store, text)
			}
		}
		for _, text := range missed {
			fmt.Printf("FAIL: %s violates workload: in all scenarios, %s\n", store, text)
			ok = false
		}
	}
	return ok
}

// Otherwise a scenario could pass although one of its workloads never began.
func TestEveryRandomWorkloadNeedsAGrant(t *testing.T) {
	others := []workload{permitsWorkload, disconnectsWorkload, bystandersWorkload, lightMixedWorkload}
	for _, w := range slices.Concat(holderWorkloads, contentionWorkloads, sharingWorkloads, others) {
		if !slices.ContainsFunc(w.expected, func(e history.Workload) bool { return e.Minimums[history.Grants] > 0 }) {
			t.Errorf("%s has no minimum of grants", w.name)
		}
	}
}
