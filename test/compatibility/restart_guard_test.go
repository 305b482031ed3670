package compatibility

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/stores"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestVersionsShareTheRestartGuard(t *testing.T) {
	buildBoth(t)
	server := redistest.Start(t)
	start := func(v *version, guard string) *sidecar {
		return v.start(t, "REDIS_ADDRS="+server.Addr(), "REDIS_RESTART_GUARD="+guard)
	}

	released := start(latest, "1h")
	awaitGuardMarker(t, server, "3600000")
	server.AgeGuard(3 * time.Hour)
	same := start(current, "1h")
	released.must(t, http.StatusCreated, "POST", "/locks/old")
	same.must(t, http.StatusConflict, "POST", "/locks/old")
	same.must(t, http.StatusCreated, "POST", "/locks/current")
	released.must(t, http.StatusCreated, "POST", "/locks/second")

	// The release adopts a longer guard, and keeps its locks.
	raised := start(current, "2h")
	awaitGuardMarker(t, server, "7200000")
	released.must(t, http.StatusCreated, "POST", "/locks/free")
	released.must(t, http.StatusOK, "GET", "/locks/old")
	raised.must(t, http.StatusConflict, "POST", "/locks/old")
}

func TestVersionsShareTheDefaultRestartGuard(t *testing.T) {
	inBothOrders(t, stores.Only("the marker is Redis's", stores.Single), func(t *testing.T, first, second *version, store *stores.Store) {
		server := store.Redis[0]
		settings := store.Settings(sidecartest.DefaultGuard)
		creator := first.start(t, settings...)
		awaitGuardMarker(t, server, "30000")
		server.AgeGuard(time.Minute)
		creator.must(t, http.StatusCreated, "POST", "/locks/first")

		other := second.start(t, settings...)
		other.must(t, http.StatusConflict, "POST", "/locks/first")
		other.must(t, http.StatusCreated, "POST", "/locks/second")
		creator.must(t, http.StatusCreated, "POST", "/locks/third")

		server.Do("FLUSHALL")
		for _, s := range []*sidecar{creator, other} {
			verify.Equal(t, s.name+": code after a flush", s.Call("POST", "/locks/free").Code, "store_recovering")
		}
	})
}

// awaitGuardMarker waits until the marker, which is the server's run ID, the period and its start,
// has the given period.
func awaitGuardMarker(t *testing.T, server *redistest.Server, periodMS string) {
	t.Helper()
	verify.Eventually(t, "the marker has the period "+periodMS, func() bool {
		marker, _ := server.Get("lock:#guard")
		fields := strings.Fields(marker)
		return len(fields) == 3 && fields[1] == periodMS
	})
}
