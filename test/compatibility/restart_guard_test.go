package compatibility

import (
	"net/http"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestVersionsShareTheRestartGuard(t *testing.T) {
	buildBoth(t)
	server := redistest.Start(t)
	start := func(v *version, guard string) *sidecar {
		return v.start(t, "REDIS_ADDRS="+server.Addr(), "REDIS_RESTART_GUARD="+guard)
	}

	released := start(latest, "1h")
	endGuardPeriod(server, awaitGuardMarker(t, server, "3600000"))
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

// awaitGuardMarker returns the marker's fields: the server's run ID, the period and its start.
func awaitGuardMarker(t *testing.T, server *redistest.Server, periodMS string) (fields []string) {
	t.Helper()
	verify.Eventually(t, "the marker has the period "+periodMS, func() bool {
		marker, _ := server.Get("lock:#guard")
		fields = strings.Fields(marker)
		return len(fields) == 3 && fields[1] == periodMS
	})
	return fields
}

// endGuardPeriod moves the start of the marker's period into the distant past.
func endGuardPeriod(server *redistest.Server, marker []string) {
	server.Do("SET", "lock:#guard", marker[0]+" "+marker[1]+" 1")
}
