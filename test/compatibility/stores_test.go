package compatibility

import (
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/stores"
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

// laterStores are those that a release does not support.
func laterStores(v *version) stores.Skips {
	return stores.SkipIf("a later release added it", func(k *stores.Kind) bool { return !k.SupportedBy(v.release) })
}

// waiterTimeout is the longest time for which a sidecar counts either of the first two
// waiters as alive without a heartbeat.
func waiterTimeout(kind *stores.Kind) time.Duration {
	if kind.Records {
		return 35 * time.Second
	}
	return 5 * time.Second
}
