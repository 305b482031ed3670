package compatibility

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/servertest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// Each step from the upgrade page has a fact too, which both versions must have.
func TestDefaultsOnRedis(t *testing.T) {
	buildBoth(t)
	compareFacts(t, func(v *version) (facts []string) {
		note := func(fact string, holds bool) {
			if holds {
				facts = append(facts, fact)
			}
		}

		// The guard's first pause shows that a script has reached the master.
		master := redistest.Start(t)
		sentinel := redistest.StartLoneSentinel(t, master.Addr(), 0)
		reachesMaster := func(addrs ...string) bool {
			s := v.start(t, "REDIS_MODE=sentinel", "SENTINEL_MASTER=mymaster", "REDIS_ADDRS="+strings.Join(addrs, ","), sidecartest.DefaultGuard)
			return s.Call("POST", "/locks/k").Code == "store_recovering"
		}
		unused := func() string { return fmt.Sprint("127.0.0.1:", servertest.FreePort()) }
		note("grants a lock with one of three Sentinels", reachesMaster(sentinel.Addr(), unused(), unused()))
		sentinel.Do("ACL", "SETUSER", "default", "-sentinel", "+sentinel|master", "+sentinel|get-master-addr-by-name")
		note("grants a lock without SENTINEL SENTINELS", reachesMaster(sentinel.Addr()))
		sentinel.Do("ACL", "SETUSER", "default", "+sentinel|sentinels")
		note("grants a lock with SENTINEL SENTINELS", reachesMaster(sentinel.Addr()))

		note("the pause of a new server counts from its start", pauseCountsFromStart(t, v))

		for check, server := range map[string]*redistest.Server{
			"eviction": redistest.Start(t, "appendonly yes", "maxmemory-policy volatile-lru"),
			"replicas": redistest.Config{Directives: []string{"appendonly yes"}}.StartReplicated(t, 1).Servers[0],
		} {
			runs := func(id string, settings ...string) bool {
				code, _ := v.run(t, append(settings, "REDIS_ADDRS="+server.Addr()), "exec", "--direct", "--at-most-once", "--id", id, "k", "--", "true")
				return code == 0
			}
			note("--at-most-once runs despite the check "+check, runs("1"))
			note("--at-most-once runs after accepting "+check, runs("2", "ACCEPTED_CHECKS="+check))
		}
		return facts
	})
}

func pauseCountsFromStart(t *testing.T, v *version) bool {
	server := redistest.Start(t)
	verify.Eventually(t, "the server has run for 2 s", func() bool {
		info := fmt.Sprint(server.Do("INFO", "server"))
		return !strings.Contains(info, "uptime_in_seconds:0\r") && !strings.Contains(info, "uptime_in_seconds:1\r")
	})

	contact := time.Now()
	s := v.start(t, "REDIS_ADDRS="+server.Addr(), sidecartest.DefaultGuard)
	s.must(t, http.StatusServiceUnavailable, "POST", "/locks/k")

	var runID string
	var period, since int64
	marker, _ := server.Get("lock:#guard")
	_, err := fmt.Sscan(marker, &runID, &period, &since)
	verify.NoError(t, err)
	return since < contact.UnixMicro()
}
