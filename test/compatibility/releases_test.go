// Package compatibility tests the working tree against the promises of docs/operate/upgrading.md#compatibility.
//
//   - The latest release runs beside the working tree, and both must share locks, queues and done
//     records. The interfaces that programs use must not change, except for the [differences].
//     Text that is meant for people is not compared.
//   - In the files stored_*_test.go, a release writes data and stops. The working tree must then
//     read all of it.
//
// The releases are built from the git history. Run the tests with make test-compat.
package compatibility

import (
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/stores"
)

var (
	current = &version{name: "current"}
	latest  = releases[len(releases)-1]
)

var releases = func() (all []*version) {
	for _, release := range sidecartest.Releases {
		all = append(all, &version{name: release.Version, release: release})
	}
	return all
}()

// buildBoth builds the latest release and the working tree, and makes the test parallel. Parallel
// tests start after all others, so no compiler competes with a lock's TTL.
func buildBoth(t *testing.T) {
	t.Helper()
	current.build(t)
	latest.build(t)
	t.Parallel()
}

// forEachKind runs test in a parallel subtest for each store that the latest release supports.
func forEachKind(t *testing.T, skips stores.Skips, test func(t *testing.T, kind *stores.Kind)) {
	buildBoth(t)
	stores.Run(t, skips.And(laterStores(latest)), func(t *testing.T, kind *stores.Kind) {
		t.Parallel()
		test(t, kind)
	})
}

// forEachStore is like forEachKind, and starts the store.
func forEachStore(t *testing.T, skips stores.Skips, test func(t *testing.T, store *stores.Store)) {
	forEachKind(t, skips, func(t *testing.T, kind *stores.Kind) { test(t, kind.Start(t)) })
}

// inBothRoles runs a sidecar of the latest release and a current one on one store, as during a
// rollout. It calls test twice, with the roles swapped and a different key.
func inBothRoles(t *testing.T, skips stores.Skips, test func(t *testing.T, holder, other *sidecar, key string)) {
	forEachStore(t, skips, func(t *testing.T, store *stores.Store) {
		oldSidecar := latest.serve(t, store.Settings()...)
		newSidecar := current.serve(t, store.Settings()...)

		// The keys contain a slash, which the etcd and Kubernetes stores escape.
		t.Run("release holds", func(t *testing.T) { test(t, oldSidecar, newSidecar, "jobs/old") })
		t.Run("current holds", func(t *testing.T) { test(t, newSidecar, oldSidecar, "jobs/new") })
	})
}

// inBothOrders is like inBothRoles, for a test that starts and stops its own
// sidecars. Each call has an empty store.
func inBothOrders(t *testing.T, skips stores.Skips, test func(t *testing.T, first, second *version, store *stores.Store)) {
	forEachKind(t, skips, func(t *testing.T, kind *stores.Kind) {
		t.Run("release first", func(t *testing.T) {
			t.Parallel()
			test(t, latest, current, kind.Start(t))
		})
		t.Run("current first", func(t *testing.T) {
			t.Parallel()
			test(t, current, latest, kind.Start(t))
		})
	})
}
