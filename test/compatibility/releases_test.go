// Package compatibility tests the current source against every earlier release. Old
// and new sidecars must share locks, queues and done records, the new one must recover
// the old one's state directory, and the interfaces that programs use must not change.
// Text that is meant for people is not compared.
//
// The releases are built from the git history. Run the tests with make test-compat.
package compatibility

import (
	"flag"
	"math"
	"slices"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/stores"
)

var onlyLatest = flag.Bool("latest", false, "test only against the latest release")

var releases = func() (all []*version) {
	for i, release := range sidecartest.Releases {
		all = append(all, &version{name: release.Version, number: i + 1, release: release})
	}
	return all
}()

var current = &version{name: "current", number: math.MaxInt}

// A feature is the number of the release that added it.
type feature int

const (
	etcdStore feature = 2

	// Without it, a version keeps its waiters in a different Redis key. They alternate
	// with current waiters in approximate order, and queue_length does not count them.
	commonQueue feature = 2

	sharedLocks  feature = 3 // also semaphores, and GET /holders
	execEvery    feature = 3
	longTimeouts feature = 3 // without it, a store request may take at most 333 ms
	chunkedWins  feature = 3 // Transfer-Encoding overrides Content-Length
	recordStores feature = 4 // PostgreSQL and Kubernetes
	runIDs       feature = 4 // also done records
	escapedKeys  feature = 4 // with spaces, braces or a leading #
	waitForever  feature = 4
	headerParams feature = 4 // X-HTTP-Method-Override and If-Match
	valkeyURLs   feature = 4 // also LOCKSIDECAR_REDIS_TLS_VERIFY_CA_ONLY

	clientLibraries feature = 4

	lastSuccesses feature = 5

	// On the stores that keep records, a sidecar lists only its next waiters and counts the others.
	unlistedWaiters feature = 5

	waitInGrants feature = 7 // waited_ms
	schedules    feature = 7

	longestGuard feature = 11 // sidecars may have different restart guards
)

func (v *version) has(f feature) bool { return v.number >= int(f) }

func (v *version) isLatest() bool { return v.release == sidecartest.LatestRelease() }

func releasesWith(f feature) []*version {
	return slices.DeleteFunc(slices.Clone(releases), func(v *version) bool { return !v.has(f) })
}

func releasesWithout(f feature) []*version {
	return slices.DeleteFunc(slices.Clone(releases), func(v *version) bool { return v.has(f) })
}

// forEachRelease runs test in a parallel subtest for each of the releases.
func forEachRelease(t *testing.T, releases []*version, test func(t *testing.T, old *version)) {
	if len(releases) == 0 {
		t.Fatal("the test applies to no release")
	}

	// Parallel tests start after all others, so no compiler competes with a lock's TTL. A
	// release that -run excludes is not built.
	for _, old := range releases {
		t.Run(old.name, func(t *testing.T) {
			if *onlyLatest && !old.isLatest() {
				t.Skip("-latest excludes it")
			}
			current.build(t)
			old.build(t)
			t.Parallel()
			test(t, old)
		})
	}
	t.Parallel()
}

// forEachStore runs test in a parallel subtest for each of the releases, on each of
// the stores that the release supports, except for [redundantStores].
func forEachStore(t *testing.T, releases []*version, skips stores.Skips, test func(t *testing.T, old *version, store *stores.Store)) {
	forEachKind(t, releases, skips, func(t *testing.T, old *version, kind *stores.Kind) {
		test(t, old, kind.Start(t))
	})
}

func forEachKind(t *testing.T, releases []*version, skips stores.Skips, test func(t *testing.T, old *version, kind *stores.Kind)) {
	forEachRelease(t, releases, func(t *testing.T, old *version) {
		skips := skips.And(laterStores(old))
		stores.Run(t, redundantStores(old, skips).And(skips), func(t *testing.T, kind *stores.Kind) {
			t.Parallel()
			test(t, old, kind)
		})
	})
}

// compareOnEachStore is like forEachStore, for the comparison of an interface. That is cheap, and
// any release can have changed it, so no store is redundant.
func compareOnEachStore(t *testing.T, releases []*version, skips stores.Skips, test func(t *testing.T, old *version, store *stores.Store)) {
	forEachRelease(t, releases, func(t *testing.T, old *version) {
		stores.Run(t, skips.And(laterStores(old)), func(t *testing.T, kind *stores.Kind) {
			t.Parallel()
			test(t, old, kind.Start(t))
		})
	})
}

// inBothRoles runs an old and a current sidecar on one store, as during a
// rollout. It calls test twice, with the roles swapped and a different key.
func inBothRoles(t *testing.T, releases []*version, skips stores.Skips, test func(t *testing.T, holder, other *sidecar, key string)) {
	forEachStore(t, releases, skips, func(t *testing.T, old *version, store *stores.Store) {
		oldSidecar := old.serve(t, store.Settings()...)
		newSidecar := current.serve(t, store.Settings()...)

		// The keys contain a slash, which the etcd and Kubernetes stores escape.
		t.Run("old holds", func(t *testing.T) { test(t, oldSidecar, newSidecar, "jobs/old") })
		t.Run("current holds", func(t *testing.T) { test(t, newSidecar, oldSidecar, "jobs/new") })
	})
}

// inBothOrders is like inBothRoles, for a test that starts and stops its own
// sidecars. Each call has an empty store.
func inBothOrders(t *testing.T, releases []*version, skips stores.Skips, test func(t *testing.T, first, second *version, store *stores.Store)) {
	forEachKind(t, releases, skips, func(t *testing.T, old *version, kind *stores.Kind) {
		t.Run("old first", func(t *testing.T) {
			t.Parallel()
			test(t, old, current, kind.Start(t))
		})
		t.Run("current first", func(t *testing.T) {
			t.Parallel()
			test(t, current, old, kind.Start(t))
		})
	})
}
