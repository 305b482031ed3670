package page

import (
	"net/url"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// runLatestTick starts a job whose latest tick is due, and waits for the result of its command.
func runLatestTick(t *testing.T, p *sidecartest.Process, key, cron, command, wantState string) {
	t.Helper()
	p.Must(204, "POST", "/last-success/"+url.PathEscape(key), "fencing_token=1&id=2000-01-01T00:00:01Z")
	sidecartest.Launch(t, sidecartest.Command(t, sidecartest.Binary(t), []string{"URL=" + p.URL},
		"schedule", "--attempts=2", "--retry-delay=1s", key, cron, "--", "sh", "-c", command))

	verify.Eventually(t, key+" is "+wantState, func() bool {
		var list struct{ Schedules []struct{ State string } }
		getJSON(t, p, "/schedules?key="+url.QueryEscape(key), &list)
		return len(list.Schedules) == 1 && list.Schedules[0].State == wantState
	})
}

func TestSchedules(t *testing.T) {
	t.Parallel()
	const failing = "<b>report"
	const listings = `performance.getEntriesByType("resource").filter(entry => entry.name.endsWith("/schedules")).length`
	redis := redistest.Start(t)
	p := sidecartest.Start(t, "REDIS_MODE=single", "REDIS_ADDRS="+redis.Addr(), "HOLDER=shop/web-0")

	b := newTab(t)
	b.open(p, "/")
	b.until("the empty list has arrived", listings+" === 1")
	want(b, `document.getElementById("schedules").hidden`, true)

	runLatestTick(t, p, "1-cleanup", "@yearly", "true", "idle")
	runLatestTick(t, p, failing, "@yearly", "false", "failed")
	b.open(p, "/")
	b.awaitRow("schedules", failing, "failed", "attempt 2 of 2 on shop/web-0")
	b.awaitRow("schedules", "1-cleanup", "idle", " ago on shop/web-0", "took")
	b.awaitText("summary", failing+" (failed)")
	want(b, `document.querySelector("#schedules .key").textContent`, failing)

	want(b, `document.title.startsWith("(!)")`, true)

	// Neither a search nor a later snapshot reads the store.
	b.click("#search")
	b.typeKeys("CLEAN")
	b.awaitRowCount("schedules", 1)
	b.awaitText("matches", "1 match")
	p.Must(201, "POST", "/locks/clean", "")
	b.awaitText("matches", "2 matches")
	want(b, listings, 1)

	// The banner is live, so it dates what it says about an old list.
	b.do(evaluate(`const realNow = Date.now; window.skew = 300_000; Date.now = () => realNow() + window.skew`))
	b.awaitText("summary", "5 min ago, 1 scheduled job needed attention: "+failing+" (failed).")
	want(b, `document.title.startsWith("(!)")`, false)
	b.do(evaluate(`window.skew = 0`))

	redis.Kill()
	b.click("#load-schedules")
	b.awaitRow("schedules", "1-cleanup", "unknown")
	b.wantNoErrors()
}

func TestBannerDatesAnOldListOfHealthyJobs(t *testing.T) {
	t.Parallel()
	p := sidecartest.Start(t, "REDIS_MODE=memory")
	runLatestTick(t, p, "cleanup", "@yearly", "true", "idle")

	b := newTab(t)
	b.open(p, "/")
	b.awaitRow("schedules", "cleanup", "idle")
	b.do(evaluate(`const realNow = Date.now; Date.now = () => realNow() + 300_000`))
	b.awaitText("summary", "The scheduled jobs were read 5 min ago.")
	b.wantNoErrors()
}
