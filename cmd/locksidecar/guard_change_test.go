package main

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

const guardChangeSteps = "docs/deploy/stores/redis-administration.md#change-or-turn-off-the-restart-guard"

// The first two steps turn the guard off. At each step, a running sidecar holds a lock.
func TestRestartGuardIsChangedWithoutDowntime(t *testing.T) {
	onEachGuardedStore(t, func(t *testing.T, g guardedStore) {
		start := func(guard, ttl string) pod {
			return startPod(t, append(g.env, "REDIS_RESTART_GUARD="+guard, "DEFAULT_TTL="+ttl)...)
		}
		old := start("6s", "6s")
		old.awaitGrant("first")

		// Step 1: sidecars with 0s replace the others.
		between := start("0s", "6s")
		between.Await("other sidecars use a restart guard of 6s")
		held := between.awaitGrant("second")
		between.want(409, "held", "POST first")
		old.want(200, "held", "GET first")
		old.Signal(syscall.SIGTERM)
		old.WantExit(0)

		// Step 2 ends the protection, and pauses nothing.
		g.do("SET", "lock:#guard", "off")
		between.Await("the restart guard of other sidecars was turned off")
		between.want(201, "held", "POST third")

		// Step 3: the first sidecar with the new value pauses the new locks of all sidecars.
		changed := start("9s", "6s")
		changed.awaitRefusal("paused", "store_recovering")
		between.Await("other sidecars use a restart guard of 9s")
		between.awaitRefusal("paused", "store_recovering")

		// Step 4: the longer TTL is accepted. The lock has outlasted its own TTL during the pause.
		changed.want(201, "held", "POST long?ttl=9s&wait=1m")
		between.want(200, "held", fmt.Sprint("GET second?fencing_token=", held.FencingToken))
		changed.want(409, "held", "POST second")
	})
}

func TestErrorsForALongerTTLNameTheRestartGuard(t *testing.T) {
	t.Parallel()
	r := redistest.Start(t)
	p := startOnRedis(t, r, "REDIS_RESTART_GUARD=30s")
	p.awaitRefusal("k", "store_recovering")
	with := func(settings string) commander {
		return commander{t: t, env: append(strings.Fields(settings), "REDIS_ADDRS="+r.Addr(), "LISTEN=127.0.0.1:0", "ADMIN_LISTEN=off")}
	}

	// A restart guard as long as a job would stop all locks for that long, so the alternative comes first.
	const alternative = "long work needs no long TTL"
	const advice = alternative + "; the maximum is set by LOCKSIDECAR_REDIS_RESTART_GUARD"
	verify.Contains(t, "the response to a longer TTL", p.want(400, "invalid_ttl", "POST k?ttl=2m").Body, advice)
	p.cli().want(exitUsage, "exec --ttl 2m k -- true", advice)
	with("REDIS_RESTART_GUARD=30s").want(exitUsage, "exec --direct --ttl 2m k -- true", advice)
	for _, ttl := range []string{"DEFAULT_TTL", "MAX_TTL"} {
		with("REDIS_RESTART_GUARD=30s "+ttl+"=2m").want(2, "", "LOCKSIDECAR_"+ttl, "LOCKSIDECAR_REDIS_RESTART_GUARD", alternative, "raise both")
	}
}
