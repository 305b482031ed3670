package robustness

import (
	"cmp"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/stores"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
	"github.com/locksidecar/locksidecar/test/robustness/history"
)

var oneSeed = flag.Bool("one-seed", false, "run only one of each store's fixed seeds in TestRobustness")

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == heartbeatArg {
		duration, err := time.ParseDuration(os.Args[2])
		if err != nil {
			log.Fatal(err)
		}
		heartbeat(duration)
		return
	}
	takeTurns()
	code := runWithRepeats(m)
	if !checkTotals() {
		code = 1
	}
	os.Exit(code)
}

func TestRobustness(t *testing.T) {
	t.Parallel()
	forEachStore(t, nil, func(t *testing.T, store storeKind) {
		t.Parallel()
		test := func(seed uint64) time.Duration {
			return runInTurn(t, fmt.Sprint(seed), func(t *testing.T) { testScenario(t, generate(store, seed)) })
		}

		seeds := selectedSeeds(t)
		left := soakDuration(t)
		if len(seeds) == 0 && left <= 0 {
			seeds = fixedSeeds(store)
		}
		for _, seed := range seeds {
			left -= test(seed)
		}
		for seed := rand.Uint64N(1e6); left > 0; seed++ {
			left -= test(seed)
		}
	})
}

// The seed has many locks and a round trip of 200 ms, for which a small pool is not enough.
func TestDistantRedisKeepsManyLocks(t *testing.T) {
	t.Parallel()
	forEachStore(t, stores.Only("the seed is this store's", stores.Single), func(t *testing.T, store storeKind) {
		t.Parallel()
		runInTurn(t, "923452", func(t *testing.T) { testScenario(t, generate(store, 923452)) })
	})
}

func TestEveryStoreHasItsScenarios(t *testing.T) {
	storeKinds.Check(t, nil)
	stores.Run(t, exceptPooler, func(t *testing.T, kind *stores.Kind) {
		store := storeKindOf(kind)
		verify.Equal(t, "number of seeds", len(store.seeds), seedsPerStore)
		verify.Equal(t, "oddSeed is odd", store.oddSeed%2, 1)
		verify.AtLeast(t, "faults of TestIsolation", len(store.isolation), 1)
		if kind.Records {
			verify.AtLeast(t, "faults of TestLiveness", len(store.liveness), 1)
		}
	})
}

func TestFixedSeedsCoverEveryFaultAndWorkload(t *testing.T) {
	onAnyStore := make(map[string]bool)
	stores.Run(t, exceptPooler, func(t *testing.T, kind *stores.Kind) {
		store := storeKindOf(kind)
		covered := make(map[string]bool)
		nearby := make(map[string]bool)
		recovers := false
		for _, seed := range store.seeds {
			s := generate(store, seed)
			for _, step := range s.steps() {
				covered[step.name] = true
				onAnyStore[step.name] = true
				recovers = recovers || s.stateDir && step.effect == history.Restarts
			}
			for _, w := range s.workloads {
				covered[w.name] = true
				nearby[w.name] = nearby[w.name] || s.roundTrip < 200*time.Millisecond
			}
		}

		if !recovers {
			t.Errorf("no fixed seed of %s restarts a sidecar from its state directory", store.Name)
		}
		for _, f := range store.faults {
			if !covered[f.name] {
				t.Errorf("no fixed seed of %s injects %s", store.Name, f.name)
			}
		}
		for _, w := range slices.Concat(holderWorkloads, contentionWorkloads, sharingWorkloads) {
			exceedsRate := store.rateLimited && w.name == manyLocksWorkload.name
			if !covered[w.name] && !exceedsRate {
				t.Errorf("no fixed seed of %s runs %s", store.Name, w.name)
			}
		}
		// With a distant store and a busy machine, short TTLs time out, and hand-overs can cease.
		for _, w := range contentionWorkloads {
			if !nearby[w.name] {
				t.Errorf("no fixed seed of %s runs %s at a round trip below 200 ms", store.Name, w.name)
			}
		}
	})

	for _, f := range slices.Concat(networkFaults, sidecarFaults) {
		if !onAnyStore[f.name] {
			t.Errorf("no fixed seed injects %s", f.name)
		}
	}
}

func testScenario(t *testing.T, s scenario) {
	timing := watchTiming(t)
	t.Log(s)
	defer func() {
		if t.Failed() {
			t.Logf("to repeat: make test-robustness ROBUSTNESS_STORES=%s ROBUSTNESS_SEEDS=%d", s.store.Name, s.seed)
		}
	}()

	h := run(t, s)
	if *oneSeed {
		reportOwnTotals(t, timing, h)
	} else {
		addToTotals(s.store, h)
	}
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
		reportViolations(t, timing, h, check)
	}
}

// reportViolations reports one violation of a check. It prefers one that does not depend on speed.
func reportViolations(t *testing.T, timing *timingFailures, h history.History, check history.Check) {
	found := check.Run(h)
	if len(found) == 0 {
		return
	}

	shown, errorf := found[0], timing.errorf
	if i := slices.IndexFunc(found, func(v history.Violation) bool { return !v.DependsOnSpeed }); i >= 0 {
		shown, errorf = found[i], t.Errorf
	}
	errorf("%s violates %s (1 of %d): %s\n%s", t.Name(), check.Name, len(found), shown.Message, h.Timeline(shown))
}

// forEachStore runs test in a subtest for each store in ROBUSTNESS_STORES. The scenarios of one
// subtest should run in turn, so that those that run together have different servers.
func forEachStore(t *testing.T, skips stores.Skips, test func(t *testing.T, store storeKind)) {
	selected := selectedStores(t)
	storeKinds.Check(t, nil)
	if t.Failed() {
		return
	}

	stores.Run(t, skips, func(t *testing.T, kind *stores.Kind) {
		if !slices.Contains(selected, kind) {
			t.Skip("ROBUSTNESS_STORES does not contain it")
		}
		test(t, storeKindOf(kind))
	})
}

func selectedStores(t *testing.T) (selected []*stores.Kind) {
	names := os.Getenv("ROBUSTNESS_STORES")
	switch names {
	case "":
		t.Skip("ROBUSTNESS_STORES is not set; run make test-robustness")
	case "all":
		return stores.All
	}

	for name := range strings.SplitSeq(names, ",") {
		i := slices.IndexFunc(stores.All, func(k *stores.Kind) bool { return k.Name == name })
		if i < 0 {
			t.Fatalf("ROBUSTNESS_STORES contains %q, want some of %v", name, stores.All)
		}
		selected = append(selected, stores.All[i])
	}
	return selected
}

func fixedSeeds(store storeKind) []uint64 {
	if *oneSeed {
		return []uint64{cmp.Or(store.oddSeed, store.seeds[0])}
	}
	return store.seeds
}

// selectedSeeds returns ROBUSTNESS_SEEDS.
func selectedSeeds(t *testing.T) (seeds []uint64) {
	for text := range strings.FieldsSeq(strings.ReplaceAll(os.Getenv("ROBUSTNESS_SEEDS"), ",", " ")) {
		seed, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("ROBUSTNESS_SEEDS: %v", err)
		}
		seeds = append(seeds, seed)
	}
	return seeds
}

// soakDuration returns ROBUSTNESS_DURATION, which is how long the scenarios of each store run.
func soakDuration(t *testing.T) time.Duration {
	duration, err := time.ParseDuration(cmp.Or(os.Getenv("ROBUSTNESS_DURATION"), "0s"))
	if err != nil {
		t.Fatalf("ROBUSTNESS_DURATION: %v", err)
	}
	return duration
}

// seedsOfSingleScenario returns one seed, which is random in a soak, or else ROBUSTNESS_SEEDS.
func seedsOfSingleScenario(t *testing.T, fixed uint64) []uint64 {
	switch {
	case os.Getenv("ROBUSTNESS_DURATION") != "":
		return []uint64{rand.Uint64N(1e6)}
	case os.Getenv("ROBUSTNESS_SEEDS") != "":
		return selectedSeeds(t)
	}
	return []uint64{fixed}
}
