package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// startWithDefaultGuard returns a sidecar that has only the store's address, after the first pause.
func (g guardedStore) startWithDefaultGuard(settings ...string) pod {
	g.t.Helper()
	p := startPod(g.t, slices.Concat(g.env, settings, []string{sidecartest.DefaultGuard})...)
	g.awaitPeriod(g.defaultPeriod())
	g.elapse(time.Hour)
	p.AwaitReady()
	return p
}

func (g guardedStore) defaultPeriod() time.Duration {
	if len(g.masters) > 1 {
		return time.Minute
	}
	return 30 * time.Second
}

func TestDefaultSettingsGiveNoSecondHolderAfterADataLoss(t *testing.T) {
	onEachGuardedStore(t, func(t *testing.T, g guardedStore) {
		holder := g.startWithDefaultGuard()
		rival := g.startWithDefaultGuard()

		for name, lose := range map[string]func(){"restart": g.restart, "flush": func() { g.do("FLUSHALL") }} {
			held := holder.awaitGrant(name + "?ttl=24h")
			verify.Contains(t, "the grant", held.Body, fmt.Sprint(`"max_validity_ms":`, g.defaultPeriod().Milliseconds()))
			if validity := held.ValidUntil().Sub(held.ReceivedAt); validity > g.defaultPeriod() {
				t.Errorf("validity = %v, want at most %v", validity, g.defaultPeriod())
			}

			lose()
			rival.await(503, "store_recovering", "POST "+name)
			g.awaitPeriod(g.defaultPeriod())
			g.elapse(time.Hour)
		}
	})
}

func TestWorkloadsWithDifferentDefaultTTLsRaiseNoWarning(t *testing.T) {
	onEachGuardedStore(t, func(t *testing.T, g guardedStore) {
		short := g.startWithDefaultGuard()
		long := startPod(t, append(g.env, sidecartest.DefaultGuard, "DEFAULT_TTL=10m")...)
		g.awaitPeriod(2 * time.Minute)

		verify.Contains(t, "the grant", long.awaitGrant("long").Body, `"max_validity_ms":120000`)
		commander{t: t, env: append(g.env, sidecartest.DefaultGuard)}.want(0, "exec --direct -n k -- true")
		verify.Contains(t, "the metrics", short.request("GET /metrics").Body, `{check="restart_guard"} 0`)
		if body := short.awaitGrant("short").Body; strings.Contains(body, "max_validity_ms") {
			t.Errorf("grant = %s, want no max_validity_ms with the default TTL", body)
		}
	})
}

// The command must outlast several validities, each far shorter than its --kill-after.
func TestExecWithALongKillAfterRunsUnderTheRestartGuard(t *testing.T) {
	t.Parallel()
	r := redistest.Start(t)
	p := startOnRedis(t, r, "REDIS_RESTART_GUARD=6s")
	p.awaitRefusal("k", "store_recovering")
	r.AgeGuard(time.Minute)

	exec := p.cli().start("exec", "--ttl", "5m", "--kill-after", "1m", "k", "--", "sh", "-c", "echo started; exec sleep 600")
	exec.Await("started")
	p.awaitRenewals("k", 2)
	p.awaitGrant("unbound?ttl=5m")

	r.Stop()
	defer r.Cont()
	exec.Await("the lock was not renewed in time (the restart guard limits each validity to 6s")
	exec.Await("LOCKSIDECAR_DEFAULT_TTL")
	p.Await(`"cause":"expired","detail":"the restart guard limits each validity to 6s`)
	verify.Contains(t, "the 410", p.await(410, "lost", "GET unbound").Body, "LOCKSIDECAR_REDIS_RESTART_GUARD")
}

func TestFullCachePausesOnlyTheEvictedLock(t *testing.T) {
	onEachGuardedStore(t, func(t *testing.T, g guardedStore) {
		g.do("CONFIG", "SET", "maxmemory-policy", "volatile-lru")
		holder := g.startWithDefaultGuard()
		rival := g.startWithDefaultGuard()
		holder.awaitGrant("k")

		// With Redlock, the last server may get the lock after the response.
		for _, master := range g.masters {
			verify.Eventually(t, "the server has the lock", func() bool { return len(master.Keys("lock:k")) == 1 })
		}
		for _, master := range g.masters {
			evictAll(t, master)
		}
		verify.Contains(t, "the 503", rival.want(503, "store_recovering", "POST k").Body, "other locks are not affected")
		rival.want(201, "held", "POST other")
		rival.want(200, "", "GET /readyz")
	})
}

func evictAll(t *testing.T, r *redistest.Server) {
	t.Helper()
	r.Do("CONFIG", "SET", "maxmemory", 1)
	verify.Eventually(t, "the lock is evicted", func() bool { return len(r.Keys("lock:k")) == 0 })
	r.Do("CONFIG", "SET", "maxmemory", 0)
}

func TestEvictionOnClusterIsReportedWithoutAnEnd(t *testing.T) {
	t.Parallel()
	r := redistest.StartSingleNodeCluster(t)
	r.Do("CONFIG", "SET", "maxmemory-policy", "volatile-lru")
	env := []string{"REDIS_MODE=cluster", "REDIS_ADDRS=" + r.Addr(), sidecartest.DefaultGuard}
	p := startPod(t, env...)
	p.awaitRefusal("k", "store_recovering")
	r.AgeGuard(time.Hour)
	p.awaitGrant("k")
	evictAll(t, r)

	direct := commander{t: t, env: env}
	for place, text := range map[string]string{
		"the 503":           p.want(503, "store_recovering", "POST other").Body,
		"the end of a wait": p.want(503, "store_recovering", "POST other?wait=100ms").Body,
		"/readyz":           p.await(503, "", "GET /readyz").Body,
		"the log":           p.Await(`"the store grants no locks","err":"store: recovering: Redis`),
		"GET":               p.request("GET other").Body,
		"status":            direct.want(exitNotAcquired, "status --direct k").Stdout.String(),
		"exec":              direct.want(exitUnavailable, "exec --direct -n k -- true").Stderr.String(),
	} {
		for _, words := range []string{"all new locks of that master", "a server that evicts nothing", "LOCKSIDECAR_ACCEPTED_CHECKS=eviction", "at the earliest"} {
			verify.Contains(t, place, text, words)
		}
	}
	startPod(t, append(env, "ACCEPTED_CHECKS=eviction")...).awaitGrant("other")
}

func TestPauseAfterAFlushExplainsItself(t *testing.T) {
	onEachGuardedStore(t, func(t *testing.T, g guardedStore) {
		p := g.startWithDefaultGuard()
		g.do("FLUSHDB")

		refused := p.want(503, "store_recovering", "POST k")
		seconds, _ := strconv.Atoi(refused.Header.Get("Retry-After"))
		if left := time.Duration(seconds) * time.Second; left < 10*time.Second || left > g.defaultPeriod() {
			t.Errorf("Retry-After = %v, want about %v", left, g.defaultPeriod())
		}

		direct := commander{t: t, env: append(g.env, sidecartest.DefaultGuard)}
		for place, text := range map[string]string{
			"the 503":       refused.Body,
			"/readyz":       p.await(503, "", "GET /readyz").Body,
			"the log":       p.Await("FLUSHDB"),
			"exec":          p.cli().want(exitUnavailable, "exec -n k -- true").Stderr.String(),
			"exec --direct": direct.want(exitUnavailable, "exec --direct -n k -- true").Stderr.String(),
		} {
			for _, words := range []string{"ends by itself in ", "LOCKSIDECAR_REDIS_DB", "LOCKSIDECAR_REDIS_RESTART_GUARD=0s"} {
				verify.Contains(t, place, text, words)
			}
		}
		if metrics := p.request("GET /metrics").Body; strings.Contains(metrics, "\nlocksidecar_store_pause_left_seconds 0\n") {
			t.Error("locksidecar_store_pause_left_seconds = 0, want the remaining time")
		}
	})
}

func TestWaitOutlastsThePauseUnlessMaxIsGiven(t *testing.T) {
	t.Parallel()
	for _, flags := range [][]string{nil, {"--max=0"}} {
		var checks atomic.Int32
		sidecar := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			status := `{"store":"ok"}`
			if checks.Add(1) <= 2 {
				status = `{"store":"any text","pause_left_ms":60000}`
			}
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, status)
		}))
		defer sidecar.Close()

		cmd := waitCommand()
		verify.NoError(t, cmd.Flags().Lookup("max").Value.Set("0")) // shortens the default
		cmd.SetArgs(append(flags, "--store", "--url", sidecar.URL))
		cmd.SetOut(io.Discard)
		cmd.SetErr(io.Discard)
		verify.Equal(t, fmt.Sprint("success with the flags ", flags), cmd.ExecuteContext(t.Context()) == nil, flags == nil)
	}
}
