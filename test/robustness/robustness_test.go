package robustness

import (
	"cmp"
	"fmt"
	"iter"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/test/robustness/history"
)

// fixedSeeds are the scenarios that CI runs.
var fixedSeeds = map[string][]uint64{
	"single":   {69, 87, 175, 226, 229, 231},
	"sentinel": {32, 47, 61, 99, 205, 274},
	"cluster":  {86, 206, 213, 263, 273, 287},
	"redlock":  {23, 36, 95, 175, 182, 189},
	"etcd":     {12, 21, 68, 99, 247, 288},

	"postgres":   {2, 237},
	"pgbouncer":  {2, 21},
	"kubernetes": {10309},
}

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == heartbeatArg {
		duration, err := time.ParseDuration(os.Args[2])
		if err != nil {
			log.Fatal(err)
		}
		heartbeat(duration)
		return
	}
	m.Run()
}

func TestRobustness(t *testing.T) {
	for _, store := range selectedStores(t) {
		t.Run(store.name, func(t *testing.T) {
			t.Parallel()
			for seed := range selectedSeeds(t, store) {
				t.Run(fmt.Sprint(seed), func(t *testing.T) { testScenario(t, generate(store, seed)) })
			}
		})
	}
}

func TestFixedSeedsCoverEveryFaultAndWorkload(t *testing.T) {
	onAnyStore := make(map[string]bool)
	for _, store := range storeKinds {
		covered := make(map[string]bool)
		recovers := false
		for _, seed := range fixedSeeds[store.name] {
			s := generate(store, seed)
			for _, step := range s.steps() {
				covered[step.name] = true
				onAnyStore[step.name] = true
				recovers = recovers || s.stateDir && step.effect == history.Restarts
			}
			for _, w := range s.workloads {
				covered[w.name] = true
			}
		}

		if !recovers {
			t.Errorf("no fixed seed of %s restarts a sidecar from its state directory", store.name)
		}
		for _, f := range store.faults {
			if !covered[f.name] {
				t.Errorf("no fixed seed of %s injects %s", store.name, f.name)
			}
		}
		for _, w := range slices.Concat(holderWorkloads, contentionWorkloads, sharingWorkloads) {
			if !covered[w.name] {
				t.Errorf("no fixed seed of %s runs %s", store.name, w.name)
			}
		}
	}

	for _, f := range slices.Concat(networkFaults, sidecarFaults) {
		if !onAnyStore[f.name] {
			t.Errorf("no fixed seed injects %s", f.name)
		}
	}
}

func testScenario(t *testing.T, s scenario) {
	t.Log(s)
	defer func() {
		if t.Failed() {
			t.Logf("to repeat: make test-robustness ROBUSTNESS_STORES=%s ROBUSTNESS_SEEDS=%d", s.store.name, s.seed)
		}
	}()

	h := run(t, s)
	t.Log(h.Summary())
	t.Log(h.ViewSummary())
	logged := make(map[string]bool)
	for _, w := range h.Workloads {
		if !logged[w.KeyPrefix] {
			t.Logf("%s*: %v", w.KeyPrefix, h.Counts(w.KeyPrefix))
		}
		logged[w.KeyPrefix] = true
	}
	for _, check := range history.Checks {
		if found := check.Run(h); len(found) > 0 {
			t.Errorf("%s seed %d violates %s (1 of %d): %s\n%s",
				s.store.name, s.seed, check.Name, len(found), found[0].Message, h.Timeline(found[0]))
		}
	}
}

func selectedStores(t *testing.T) (stores []storeKind) {
	names := os.Getenv("ROBUSTNESS_STORES")
	switch names {
	case "":
		t.Skip("ROBUSTNESS_STORES is not set; run make test-robustness")
	case "all":
		return storeKinds
	}

	known := slices.Concat(storeKinds, recordKinds)
	for name := range strings.SplitSeq(names, ",") {
		i := slices.IndexFunc(known, func(s storeKind) bool { return s.name == name })
		if i < 0 {
			t.Fatalf("ROBUSTNESS_STORES contains %q, want single, sentinel, cluster, redlock, etcd, postgres, pgbouncer or kubernetes", name)
		}
		stores = append(stores, known[i])
	}
	return stores
}

// selectedRecordStores returns those of the selected stores that keep records.
func selectedRecordStores(t *testing.T) []storeKind {
	stores := slices.DeleteFunc(slices.Clone(selectedStores(t)), func(s storeKind) bool {
		return !slices.ContainsFunc(recordKinds, func(r storeKind) bool { return r.name == s.name })
	})
	if len(stores) == 0 {
		t.Skip("ROBUSTNESS_STORES contains none of postgres, pgbouncer and kubernetes")
	}
	return stores
}

// selectedSeeds yields ROBUSTNESS_SEEDS, then random seeds until
// ROBUSTNESS_DURATION has passed. If neither is set, it yields the fixed seeds.
func selectedSeeds(t *testing.T, store storeKind) iter.Seq[uint64] {
	var seeds []uint64
	for text := range strings.FieldsSeq(strings.ReplaceAll(os.Getenv("ROBUSTNESS_SEEDS"), ",", " ")) {
		seed, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("ROBUSTNESS_SEEDS: %v", err)
		}
		seeds = append(seeds, seed)
	}
	duration, err := time.ParseDuration(cmp.Or(os.Getenv("ROBUSTNESS_DURATION"), "0s"))
	if err != nil {
		t.Fatalf("ROBUSTNESS_DURATION: %v", err)
	}
	if len(seeds) == 0 && duration <= 0 {
		seeds = fixedSeeds[store.name]
	}

	return func(yield func(uint64) bool) {
		end := time.Now().Add(duration)
		for _, seed := range seeds {
			if !yield(seed) {
				return
			}
		}
		for seed := rand.Uint64N(1e6); time.Now().Before(end); seed++ {
			if !yield(seed) {
				return
			}
		}
	}
}

// seedsOfSingleScenario returns one seed, which is random in a soak, or else ROBUSTNESS_SEEDS.
func seedsOfSingleScenario(t *testing.T, store storeKind, fixed uint64) []uint64 {
	switch {
	case os.Getenv("ROBUSTNESS_DURATION") != "":
		return []uint64{rand.Uint64N(1e6)}
	case os.Getenv("ROBUSTNESS_SEEDS") != "":
		return slices.Collect(selectedSeeds(t, store))
	}
	return []uint64{fixed}
}
