package compatibility

import (
	"flag"
	"net/http"
	"slices"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/stores"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

var onlyLatest = flag.Bool("latest", false, "read only the data of the latest release")

func releasesFrom(first string) []*version {
	return releases[slices.Index(sidecartest.Releases, sidecartest.ReleaseOf(first)):]
}

// forEachWriter runs test in a parallel subtest for each release from the version first on, on
// each store that the release supports. The test must stop the release before it reads the data.
func forEachWriter(t *testing.T, first string, skips stores.Skips, test func(t *testing.T, old *version, store *stores.Store)) {
	forWriters(t, releasesFrom(first), skips, test)
}

// forEachWriterUntil is like forEachWriter, for data that the releases from the version end on no
// longer write.
func forEachWriterUntil(t *testing.T, first, end string, skips stores.Skips, test func(t *testing.T, old *version, store *stores.Store)) {
	writers := releasesFrom(first)
	forWriters(t, writers[:len(writers)-len(releasesFrom(end))], skips, test)
}

func forWriters(t *testing.T, writers []*version, skips stores.Skips, test func(t *testing.T, old *version, store *stores.Store)) {
	for _, old := range writers {
		// A release that -run excludes is not built.
		t.Run(old.name, func(t *testing.T) {
			if *onlyLatest && old != latest {
				t.Skip("-latest excludes it")
			}
			current.build(t)
			latest.build(t)
			old.build(t)
			t.Parallel()

			stores.Run(t, skips.And(laterStores(old)), func(t *testing.T, kind *stores.Kind) {
				t.Parallel()
				test(t, old, kind.Start(t))
			})
		})
	}
	t.Parallel()
}

// acquire takes a free lock. It retries after a 503, because the store timeout of 0.1.0 and 0.2.0
// is at most 333 ms, which is too short for a busy machine.
func (s *sidecar) acquire(t *testing.T, target string) (grant response) {
	t.Helper()
	verify.Eventually(t, s.name+" reaches its store", func() bool {
		grant = s.Call("POST", target)
		return grant.Status != http.StatusServiceUnavailable
	})

	if grant.Status != http.StatusCreated {
		t.Fatalf("%s: POST %s = %s, want 201", s.name, target, grant)
	}
	return grant
}

// release releases a lock, and retries as acquire does.
func (s *sidecar) release(target string) { s.Must(http.StatusNoContent, "DELETE", target, "") }
