package page

import (
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// TestHealthyGallery takes the README's screenshot.
func TestHealthyGallery(t *testing.T) {
	t.Parallel()
	local, remote := startPair(t, redistest.Start(t, "appendonly yes"))
	local.Must(201, "POST", "/locks/nightly-report", "note=November sales")
	local.Must(201, "POST", "/locks/orders/4711", "owner=worker-1&note=capture payment")
	local.Must(201, "POST", "/locks/search/reindex", "owner=indexer&ttl=20s")
	remote.Must(201, "POST", "/locks/migrations", "note=0042_add_index")
	enqueue(t, local, "migrations", "deploy", "wait=5m")
	enqueue(t, local, "orders/4711", "worker-2", "wait=10m")
	verify.Eventually(t, "a lock has been renewed", func() bool { return local.Metric(`locksidecar_renewals_total{result="ok"}`) > 0 })

	b := newTab(t)
	b.size(1280, 858, "light")
	b.prefer("prefers-color-scheme", "light", "prefers-reduced-motion", "reduce")
	b.open(local, "/")
	b.awaitRowCount("held", 3)
	b.awaitRowCount("waiting", 2)
	b.awaitRow("waiting", "migrations", "0042_add_index")
	b.until("the page has no warning", `!document.body.innerText.includes("Warning")`)
	b.screenshot("status-page-wide")
	b.wantNoErrors()
}

// TestGallery takes screenshots of a sidecar with failures, at two widths and in both colour schemes.
func TestGallery(t *testing.T) {
	t.Parallel()
	p := startBusySidecar(t)
	runLatestTick(t, p, "monthly-export", "CRON_TZ=UTC 0 4 1 * *", "false", "failed")
	p.Must(204, "DELETE", "/last-success/monthly-export?id=2000-01-01T00:00:01Z", "")
	runLatestTick(t, p, "cleanup", "CRON_TZ=Europe/Berlin 0 3 * * *", "sleep 2", "idle")
	for _, shot := range []struct {
		name          string
		width, height int64
		scheme        string
	}{
		{"status-page-wide-light", 1280, 1298, "light"},
		{"status-page-wide-dark", 1280, 1298, "dark"},
		{"status-page-phone", 390, 1250, "dark"},
		{"status-page-phone-light", 390, 1250, "light"},
	} {
		b := newTab(t)
		b.size(shot.width, shot.height, shot.scheme)
		b.prefer("prefers-color-scheme", shot.scheme, "prefers-reduced-motion", "reduce") // no bars in mid-transition
		b.open(p, "/")
		b.until("all rows are shown", `document.querySelectorAll("#waiting tbody tr").length === 4 && document.querySelector("#lost tbody tr")`)
		b.awaitRowCount("schedules", 2)
		b.wantNoOverflow(shot.width)
		if png := b.screenshot(shot.name); len(png) > 200<<10 {
			t.Errorf("size of %s = %d bytes, want at most 200 KiB", shot.name, len(png))
		}
		b.wantNoErrors()
	}
}

// startPair starts the sidecars of two pods.
func startPair(t *testing.T, redis *redistest.Server) (local, remote *sidecartest.Process) {
	t.Helper()
	local = sidecartest.Start(t, "REDIS_MODE=single", "REDIS_ADDRS="+redis.Addr(), "HOLDER=shop/orders-7d9f4-x2k8q")
	remote = sidecartest.Start(t, "REDIS_MODE=single", "REDIS_ADDRS="+redis.Addr(), "HOLDER=shop/orders-7d9f4-m5wzt")
	return local, remote
}

// startBusySidecar starts a sidecar with held locks, waiters and a lost lock.
func startBusySidecar(t *testing.T) *sidecartest.Process {
	t.Helper()
	redis := redistest.Start(t)
	local, remote := startPair(t, redis)

	local.Must(201, "POST", "/locks/cache/rebuild", "ttl=1s&owner=rebuild&note=every hour")
	redis.Do("DEL", "lock:cache/rebuild")
	awaitStatusRow(t, local, "lost", "cache/rebuild", "rebuild")

	for _, lock := range [][2]string{
		{"nightly-report", "owner=report&note=November sales&ttl=30s"},
		{"orders/4711", "owner=worker-1&note=capture payment&ttl=20s"},
		{"orders/4712", "owner=worker-2&note=capture payment&ttl=20s"},
		{"invoices/2026-11", "owner=billing&note=send 1,204 invoices&ttl=1m&max_hold=2h"},
		{"search/reindex", "owner=indexer&renew=false&ttl=5m&note=heartbeat by PATCH"},
		{"leader/scheduler", "owner=scheduler&ttl=15s&min_hold=10s"},
	} {
		local.Must(201, "POST", "/locks/"+lock[0], lock[1])
	}
	remote.Must(201, "POST", "/locks/orders/4713", "owner=worker-1&note=capture payment")
	remote.Must(201, "POST", "/locks/migrations", "owner=deploy&note=0042_add_index")

	enqueue(t, remote, "migrations", "deploy-2", "wait=5m")
	enqueue(t, local, "migrations", "deploy", "wait=6m")
	enqueue(t, local, "orders/4713", "worker-1", "wait=7m")
	enqueue(t, local, "orders/4713", "worker-2", "wait=8m")
	enqueue(t, local, "orders/4711", "worker-3", "wait=9m")
	return local
}
