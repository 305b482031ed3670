package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// guardedStore is a store whose sidecars have different restart guards. The tests use guards of
// hours, and move the start in the marker instead of waiting.
type guardedStore struct {
	t       *testing.T
	masters []*redistest.Server
	env     []string
}

func onEachGuardedStore(t *testing.T, test func(*testing.T, guardedStore)) {
	t.Parallel()
	for mode, count := range map[string]int{"single": 1, "sentinel": 1, "redlock": 3} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			masters := redistest.Config{}.StartMany(t, count)
			env := redlockSettings(masters, "REDIS_MODE="+mode)
			if mode == "sentinel" {
				env = append(env, "SENTINEL_MASTER=mymaster", "REDIS_ADDRS="+redistest.StartLoneSentinel(t, masters[0].Addr(), 0).Addr())
			}
			test(t, guardedStore{t, masters, env})
		})
	}
}

func (g guardedStore) settings(guard time.Duration) []string {
	return append(slices.Clone(g.env), fmt.Sprint("REDIS_RESTART_GUARD=", guard))
}

func (g guardedStore) start(guard time.Duration) pod {
	g.t.Helper()
	return startPod(g.t, g.settings(guard)...)
}

// startFirst returns the first sidecar of a store that has had all its data for three hours.
func (g guardedStore) startFirst(guard time.Duration) pod {
	g.t.Helper()
	p := g.start(guard)
	g.awaitPeriod(guard)
	g.elapse(3 * time.Hour)
	p.AwaitReady()
	return p
}

func (g guardedStore) do(command ...any) {
	for _, master := range g.masters {
		master.Do(command...)
	}
}

// restart kills all servers first, because Redlock restores a lock while they restart in turn.
func (g guardedStore) restart() {
	for _, master := range g.masters {
		master.Kill()
	}
	for _, master := range g.masters {
		master.Restart()
	}
}

func (g guardedStore) awaitPeriod(period time.Duration) {
	g.t.Helper()
	for _, master := range g.masters {
		verify.Eventually(g.t, fmt.Sprint("the marker has the period ", period), func() bool {
			marker, _ := master.Get("lock:#guard")
			fields := strings.Fields(marker)
			return len(fields) == 3 && fields[1] == fmt.Sprint(period.Milliseconds()) &&
				strings.Contains(fmt.Sprint(master.Do("INFO", "server")), fields[0])
		})
	}
}

// awaitProbe waits until a sidecar with an adopted guard has probed each master since its restart,
// which takes up to 2 s. The sidecar's scripts then get the new run ID, and no time of the previous server.
func (g guardedStore) awaitProbe(p pod) {
	g.t.Helper()
	for _, master := range g.masters {
		master.Do("CONFIG", "SET", "slowlog-log-slower-than", "0")
		marker, _ := master.Get("lock:#guard")
		fields := strings.Fields(marker)
		caller := regexp.MustCompile(fields[1] + ` \d+  ` + fields[0])
		verify.Eventually(g.t, "the sidecar sends the new run ID", func() bool {
			p.request("POST /locks/probe")
			return caller.MatchString(fmt.Sprint(master.Do("SLOWLOG", "GET", "128")))
		})
	}
}

func (g guardedStore) elapse(d time.Duration) {
	for _, master := range g.masters {
		master.AgeGuard(d)
	}
}

const guardChangeSteps = "docs/deploy/stores/redis-administration.md#change-or-turn-off-the-restart-guard"

// twoHoursAdvice is in the warning of a sidecar that has adopted that guard.
const twoHoursAdvice = "set LOCKSIDECAR_REDIS_RESTART_GUARD=2h"

func TestLongerRestartGuardRaisesThePeriod(t *testing.T) {
	onEachGuardedStore(t, func(t *testing.T, g guardedStore) {
		old := g.startFirst(time.Hour)
		old.awaitGrant("before")

		raised := g.start(2 * time.Hour)
		g.awaitPeriod(2 * time.Hour)
		raised.want(201, "held", "POST long?ttl=2h")
		raised.want(409, "held", "POST before")
		old.want(201, "held", "POST during")

		// The servers were first used within this period.
		g.start(4 * time.Hour)
		g.awaitPeriod(4 * time.Hour)
		old.want(503, "store_recovering", "POST paused")
		old.want(200, "held", "GET before")
		g.elapse(time.Hour)
		old.awaitGrant("paused")
	})
}

func TestShorterRestartGuardObeysTheLongerOneAfterADataLoss(t *testing.T) {
	onEachGuardedStore(t, func(t *testing.T, g guardedStore) {
		old := g.startFirst(time.Hour)
		raised := g.start(2 * time.Hour)
		raised.awaitGrant("long?ttl=2h")
		old.Await(twoHoursAdvice)
		verify.Contains(t, "a grant with a longer TTL", old.awaitGrant("other?ttl=2h").Body, `"max_validity_ms":3600000`)

		raised.Signal(syscall.SIGSTOP)
		defer raised.Signal(syscall.SIGCONT)
		g.restart()
		g.awaitPeriod(2 * time.Hour)
		g.awaitProbe(old)
		g.elapse(time.Hour)
		old.await(503, "store_recovering", "POST long")
		g.elapse(time.Hour)
		old.awaitGrant("long")
	})
}

func TestRestartGuardIsRaisedAgainWithoutARequest(t *testing.T) {
	onEachGuardedStore(t, func(t *testing.T, g guardedStore) {
		raised := g.startFirst(2 * time.Hour)
		raised.Signal(syscall.SIGSTOP)
		g.restart()
		old := g.start(time.Hour)
		g.awaitPeriod(time.Hour)

		raised.Signal(syscall.SIGCONT)
		g.awaitPeriod(2 * time.Hour)
		old.Await(twoHoursAdvice)
	})
}

func TestRestartGuardIsRolledBackAndShortened(t *testing.T) {
	onEachGuardedStore(t, func(t *testing.T, g guardedStore) {
		raised := g.startFirst(2 * time.Hour)
		a, b := g.start(time.Hour), g.start(time.Hour)
		raised.Signal(syscall.SIGTERM)
		raised.WantExit(0)

		a.want(201, "held", "POST k")
		commander{t: t, env: g.settings(time.Hour)}.want(0, "exec --direct other -- true", twoHoursAdvice, guardChangeSteps)
		verify.Eventually(t, "the metrics have the warning", func() bool {
			return strings.Contains(b.request("GET /metrics").Body, `{check="restart_guard"} 1`)
		})
		g.awaitPeriod(2 * time.Hour)

		// Only the first sidecar sees this value, which it replaces. A probe between two of Redlock's
		// SETs shortens the guard on some servers only, and can adopt the longer one again.
		g.do("SET", "lock:#guard", "off")
		g.awaitPeriod(time.Hour)
		for _, p := range []pod{a, b} {
			verify.Eventually(t, "the sidecar obeys the shorter guard", func() bool {
				log := p.Stdout.String() + p.Stderr.String()
				return strings.LastIndex(log, "the restart guard was shortened") > strings.LastIndex(log, twoHoursAdvice)
			})
			p.want(503, "store_recovering", "POST paused")
		}
		a.want(200, "held", "GET k")

		g.do("FLUSHALL")
		b.want(503, "store_recovering", "POST k")
		g.awaitPeriod(time.Hour)
	})
}

// The restored marker looks like an operator's. The real one follows right after the restart,
// because that is when a long guard stops all new locks.
func TestRestartGuardOutlastsASnapshotWithOffAndIsThenShortened(t *testing.T) {
	onEachGuardedStore(t, func(t *testing.T, g guardedStore) {
		g.do("SET", "lock:#guard", "off")
		g.do("SAVE")
		raised := g.startFirst(2 * time.Hour)
		raised.awaitGrant("long?ttl=2h")
		old := g.start(time.Hour)
		old.Await(twoHoursAdvice)
		raised.Kill()

		g.restart()
		g.awaitPeriod(2 * time.Hour)
		g.elapse(time.Hour)
		old.await(503, "store_recovering", "POST long")

		g.awaitProbe(old)
		g.do("SET", "lock:#guard", "off")
		g.do("PUBLISH", "lock:#guard", "off")
		old.Await("the restart guard was shortened")
		g.awaitPeriod(time.Hour)
		g.elapse(time.Hour)
		old.awaitGrant("long")
	})
}

func TestCommandsThatAcquireNoLockRaiseNoRestartGuard(t *testing.T) {
	onEachGuardedStore(t, func(t *testing.T, g guardedStore) {
		p := g.startFirst(time.Hour)
		p.awaitGrant("k")
		p.cli().want(0, "exec job --id 1 -- true")
		waiting := g.start(time.Hour).wait("k")

		c := commander{t: t, env: g.settings(2 * time.Hour)}
		c.want(0, "ls --direct --all")
		c.want(0, "status --direct job --succeeded-within 1h")
		watch := c.start("watch", "--direct", "other")
		watch.Await("free")
		watch.Signal(syscall.SIGTERM)
		c.want(0, "break job --id 1 --all --yes")
		c.want(0, "break k --yes")
		c.want(0, "break k --dead --yes")

		verify.Equal(t, "the waiter's status", (<-waiting).Status, 201)
		g.awaitPeriod(time.Hour)
	})
}

// The promoted replica has neither the lock nor the longer period, and the holder is frozen.
func TestSentinelFailoverWhileTheRestartGuardIsRaised(t *testing.T) {
	t.Parallel()
	s := redistest.SentinelConfig{Replicas: 1}.StartSentinel(t)
	master := s.Servers[0]
	g := guardedStore{t, s.Servers[:1], redlockSettings(s.Sentinels, "REDIS_MODE=sentinel", "SENTINEL_MASTER="+s.Name)}
	old := g.startFirst(time.Hour)
	master.AwaitReplicated(1)

	master.Do("ACL", "SETUSER", "default", "-psync", "-sync")
	master.Do("CLIENT", "KILL", "TYPE", "replica")
	raised := g.start(2 * time.Hour)
	raised.awaitGrant("long?ttl=2h")
	old.Await(twoHoursAdvice)
	raised.Signal(syscall.SIGSTOP)
	defer raised.Signal(syscall.SIGCONT)

	g.masters = []*redistest.Server{s.Failover()}
	master.Kill()
	verify.Equal(t, "copies of the lock", len(g.masters[0].Keys("lock:long")), 0)
	g.awaitPeriod(2 * time.Hour)
	g.elapse(time.Hour)
	old.await(503, "store_recovering", "POST long")
	g.start(time.Hour).await(503, "store_recovering", "POST long")

	g.elapse(time.Hour)
	old.awaitGrant("long")
}
