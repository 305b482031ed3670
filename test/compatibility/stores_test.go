package compatibility

import (
	"slices"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/stores"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestMain(m *testing.M) { stores.Main(m) }

// The stores that a test skips. Most tests use oneOfEachFormat.
var (
	everyStore = stores.Skips(nil)

	oneOfEachFormat = stores.Skips{
		stores.Sentinel:  "it has the keys and scripts of a single server",
		stores.Cluster:   "it has the scripts of a single server; the tests that use everyStore cover the names of its keys",
		stores.PgBouncer: "it has the schema and statements of a direct connection",
	}

	withSemaphores = oneOfEachFormat.And(stores.SkipIf("it has no semaphores", func(k *stores.Kind) bool { return !k.Semaphores }))
)

func laterStores(old *version) stores.Skips {
	return stores.SkipIf("a later release added it", func(k *stores.Kind) bool { return !k.SupportedBy(old.release) })
}

// redundantStores keeps the suite from growing with each release. The latest release and the first
// of each stored format need every store. The others get the first that a test does not skip.
func redundantStores(old *version, skips stores.Skips) stores.Skips {
	if old.isLatest() || old.release.Formats != "" {
		return nil
	}

	first := slices.IndexFunc(stores.All, func(k *stores.Kind) bool { return skips[k] == "" })
	return stores.Skip("the release has the stored formats of an earlier one", stores.All[first+1:]...)
}

func TestOnlyReleasesWithoutANewFormatSkipStores(t *testing.T) {
	for _, old := range []*version{releases[0], releases[len(releases)-1]} {
		verify.Equal(t, "redundant stores of "+old.name, len(redundantStores(old, nil)), 0)
	}

	withoutFormat := &version{release: sidecartest.Release{Version: "0.6.1"}}
	skips := stores.Only("for example", stores.Etcd, stores.Postgres)
	redundant := redundantStores(withoutFormat, skips)
	verify.Equal(t, "etcd is redundant", redundant[stores.Etcd] != "", false)
	verify.Equal(t, "PostgreSQL is redundant", redundant[stores.Postgres] != "", true)
}

// waiterTimeout is the longest time for which a release counts either of the first two
// waiters as alive without a heartbeat.
func waiterTimeout(kind *stores.Kind) time.Duration {
	if kind.Records {
		return 35 * time.Second
	}
	return 5 * time.Second
}
