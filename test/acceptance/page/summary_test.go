package page

import (
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

func TestFirstUseOfRedisIsNotShownAsDamage(t *testing.T) {
	t.Parallel()
	p := sidecartest.Start(t, "REDIS_MODE=single", "REDIS_ADDRS="+redistest.Start(t).Addr(), "REDIS_RESTART_GUARD=1h")

	b := newTab(t)
	b.size(1280, 640, "light")
	b.open(p, "/")
	for _, text := range []string{"has started", "lost data", "by itself in 3"} {
		b.awaitText("summary", text)
	}
	want(b, `document.getElementById("summary").dataset.level`, "warn")
	b.screenshot("status-page-restart-guard")
	b.wantNoErrors()
}

func TestPageOfAWaiterNamesItsSidecarAndRedis(t *testing.T) {
	t.Parallel()
	redis := redistest.Start(t, "appendonly yes")
	local, remote := startPair(t, redis)
	remote.Must(201, "POST", "/locks/report", "")
	enqueue(t, local, "report", "worker", "wait=5m")

	b := newTab(t)
	b.size(1280, 720, "light")
	b.open(local, "/")
	b.awaitRowCount("waiting", 1)
	b.awaitText("summary", "This sidecar holds no locks")
	b.awaitText("held", "This sidecar holds no locks")
	b.awaitText("backend", "Redis (single) "+redis.Addr())
	b.screenshot("status-page-waiter")
	b.wantNoErrors()
}

func TestLossDuringTheRestartGuardIsShownAsAFailure(t *testing.T) {
	t.Parallel()
	redis := redistest.Start(t)
	p := sidecartest.Start(t, "REDIS_MODE=single", "REDIS_ADDRS="+redis.Addr(), "REDIS_RESTART_GUARD=3s", "DEFAULT_TTL=3s")
	p.Must(201, "POST", "/locks/report", "wait=1m")
	redis.Do("FLUSHALL")
	redis.Do("SET", "lock:#guard", "0 3600000 0") // a longer period, which outlasts the test
	p.Call("POST", "/drain")                      // which must not hide the loss

	b := newTab(t)
	b.open(p, "/")
	b.awaitText("summary", "1 lock was lost in the last ten minutes. The restart guard pauses")
	want(b, `document.getElementById("summary").dataset.level`, "bad")
}
