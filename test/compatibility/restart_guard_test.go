package compatibility

import (
	"net/http"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestVersionsShareTheRestartGuard(t *testing.T) {
	forEachRelease(t, releasesWithout(longestGuard), func(t *testing.T, old *version) {
		server := redistest.Start(t)
		start := func(v *version, guard string) *sidecar {
			return v.start(t, "REDIS_ADDRS="+server.Addr(), "REDIS_RESTART_GUARD="+guard)
		}
		awaitMarker := func(periodMS string) (fields []string) {
			verify.Eventually(t, "the marker has the period "+periodMS, func() bool {
				marker, _ := server.Get("lock:#guard")
				fields = strings.Fields(marker)
				return len(fields) == 3 && fields[1] == periodMS
			})
			return fields
		}

		earlier := start(old, "1h")
		runID := awaitMarker("3600000")[0]
		server.Do("SET", "lock:#guard", runID+" 3600000 1") // the period has ended
		same := start(current, "1h")
		earlier.must(t, http.StatusCreated, "POST", "/locks/old")
		same.must(t, http.StatusConflict, "POST", "/locks/old")
		same.must(t, http.StatusCreated, "POST", "/locks/current")
		earlier.must(t, http.StatusCreated, "POST", "/locks/second")

		// After a raise, the earlier version keeps its locks, but needs the new value to get more.
		raised := start(current, "2h")
		awaitMarker("7200000")
		verify.Equal(t, "the status of a new lock", earlier.Call("POST", "/locks/free").Status, http.StatusServiceUnavailable)
		earlier.must(t, http.StatusOK, "GET", "/locks/old")
		raised.must(t, http.StatusConflict, "POST", "/locks/old")
		start(old, "2h").must(t, http.StatusCreated, "POST", "/locks/free")
	})
}
