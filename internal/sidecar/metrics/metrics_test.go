package metrics

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/locker"
	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/memory"
	"github.com/locksidecar/locksidecar/internal/testutil/lockertest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

var update = flag.Bool("update", false, "rewrite the generated files")

// idleConfig describes a sidecar without any activity.
func idleConfig() Config {
	return Config{
		Version: "v1.2.3", Commit: "abcdef0", GoVersion: "go1.26.8",
		Mode: "single", Scope: "723cdb0014c6",
		MetricKeys:   []store.Key{"reports/nightly", "cleanup"},
		Stats:        func() locker.Stats { return locker.Stats{} },
		LongestWait:  func() time.Duration { return 0 },
		HeldKey:      func(store.Key) bool { return false },
		PauseLeft:    func() time.Duration { return 0 },
		StoreUp:      func() bool { return false },
		PendingTicks: func() map[store.Key]time.Time { return map[store.Key]time.Time{"invoices": time.Unix(1800000000, 0)} },
		NodesUp:      func() map[string]bool { return map[string]bool{"127.0.0.1:6379": false, "127.0.0.1:6380": true} },
		Warnings: func() map[string]bool {
			return map[string]bool{"eviction": false, "persistence": false, "clock_step": false}
		},
		Log: slog.New(slog.DiscardHandler),
	}
}

// scrape returns the lines of the locksidecar metrics, without histogram buckets.
func scrape(t *testing.T, m *Metrics) []string {
	t.Helper()
	rec := httptest.NewRecorder()
	m.Handler().ServeHTTP(rec, httptest.NewRequest("GET", "/metrics", nil))
	if rec.Code != 200 {
		t.Fatalf("status = %d, want 200; body: %s", rec.Code, rec.Body)
	}
	return slices.DeleteFunc(strings.Split(rec.Body.String(), "\n"), func(line string) bool {
		return !strings.Contains(line, "locksidecar_") || strings.Contains(line, "_bucket{")
	})
}

// wantChanged checks which samples differ from those of an idle sidecar. The samples in
// want omit the prefix "locksidecar_".
func wantChanged(t *testing.T, m *Metrics, want ...string) {
	t.Helper()
	idle := scrape(t, New(idleConfig()))
	got := slices.DeleteFunc(scrape(t, m), func(line string) bool { return slices.Contains(idle, line) })
	for i := range got {
		got[i] = strings.TrimPrefix(got[i], "locksidecar_")
	}

	slices.Sort(want)
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("changed samples:\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestAllSeriesExistAtStart(t *testing.T) {
	m := New(idleConfig())
	checkGenerated(t, "testdata/fresh_page.txt", strings.Join(scrape(t, m), "\n")+"\n")

	problems, err := testutil.GatherAndLint(m.registry)
	for _, p := range problems {
		if strings.HasPrefix(p.Metric, "locksidecar_") {
			t.Errorf("lint problem in %s: %s", p.Metric, p.Text)
		}
	}
	if err != nil {
		t.Error(err)
	}
}

func TestGaugesAreReadAtScrapeTime(t *testing.T) {
	var stats locker.Stats
	var up bool
	c := idleConfig()
	c.Stats = func() locker.Stats { return stats }
	c.HeldKey = func(k store.Key) bool { return k == "cleanup" && up }
	c.StoreUp = func() bool { return up }
	c.NodesUp = func() map[string]bool { return map[string]bool{"127.0.0.1:6379": up, "127.0.0.1:6380": true} }
	c.Warnings = func() map[string]bool {
		return map[string]bool{"eviction": up, "persistence": false, "clock_step": false}
	}
	m := New(c)
	wantChanged(t, m)

	up = true
	stats = locker.Stats{Held: 3, AtRisk: 1, Waiting: 7, OldestHeldFor: 1500 * time.Millisecond}
	wantChanged(t, m, "locks_held 3", "locks_at_risk 1", "waiters 7", "oldest_lock_age_seconds 1.5", "store_up 1",
		`store_node_up{node="127.0.0.1:6379"} 1`, `warnings{check="eviction"} 1`, `lock_held{key="cleanup"} 1`)
}

func TestAcquireResults(t *testing.T) {
	m := New(idleConfig())
	failed := &store.Error{Reason: store.ReasonTimeout, Certain: true}
	want := []string{`acquires_total{result="repeated"} 1`}
	m.Acquired(true, nil, 2*time.Second)
	for result, err := range map[string]error{
		"granted": nil, "held": &locker.HeldError{}, "done": &locker.HeldError{Done: true},
		"wait_timeout": &locker.HeldError{TimedOut: true}, "caller_gone": locker.ErrCallerGone,
		"key_conflict": store.ErrKeyConflict, "refused": locker.ErrTooManyLocks, "store_error": failed,
		"unresolved": fmt.Errorf("%w: %w", locker.ErrAcquireUnresolved, failed),
	} {
		m.Acquired(false, err, 2*time.Second)
		want = append(want, `acquires_total{result="`+result+`"} 1`)
	}
	for _, result := range []string{"granted", "wait_timeout", "caller_gone"} {
		want = append(want, `acquire_wait_seconds_count{result="`+result+`"} 1`, `acquire_wait_seconds_sum{result="`+result+`"} 2`)
	}
	wantChanged(t, m, want...)
}

func TestEndsOfLocksAreRecorded(t *testing.T) {
	m := New(idleConfig())
	m.Held(5 * time.Second)
	m.Lost(locker.CauseBroken)
	m.Released(locker.ReleaseNotOurs)
	wantChanged(t, m, "hold_seconds_count 1", "hold_seconds_sum 5", `locks_lost_total{cause="broken"} 1`, `releases_total{result="not_ours"} 1`)
}

func TestEventCounters(t *testing.T) {
	m := New(idleConfig())
	m.Renewed(20 * time.Second)
	m.WokenUp()
	m.Polled()
	m.Polled()
	m.HandedOver(time.Second)
	m.Orphan()
	wantChanged(t, m, "renewal_slack_seconds_count 1", "renewal_slack_seconds_sum 20",
		"wakeups_total 1", "polls_total 2", "handover_seconds_count 1", "handover_seconds_sum 1", "orphans_total 1")
}

// brokenInspect is a store whose Inspect always fails.
type brokenInspect struct{ store.Store }

func (brokenInspect) Inspect(context.Context, store.Key) (store.LockInfo, error) {
	return store.LockInfo{}, &store.Error{Reason: store.ReasonBroken}
}

func TestStoreRequestOutcomes(t *testing.T) {
	verify.InVirtualTime(t, func(t *testing.T) { // virtual time keeps background renewals out of the counts
		m := New(idleConfig())
		ctx := t.Context()
		start := time.Now()
		cfg := lockertest.Config(func() clock.Instant { return clock.Instant(time.Since(start)) + 1 })
		cfg.Observer = m
		l := locker.New(cfg, brokenInspect{memory.New("")})

		// Cause each kind of store request once.
		request := locker.Request{Key: "k", TTL: time.Hour}
		_, _, _ = l.Acquire(ctx, request)
		go func() {
			request.Wait = time.Second
			_, _, _ = l.Acquire(ctx, request)
		}()
		synctest.Wait()
		_ = l.Release("k", locker.Handle{}, locker.ReleaseOptions{})
		synctest.Wait()
		_, _ = l.Extend("k", locker.Handle{}, locker.Terms{})
		_ = l.Release("k", locker.Handle{}, locker.ReleaseOptions{})
		_, _ = l.Inspect(ctx, "k")
		m.Called("renew", 0, store.ErrTaken)
		m.Called("acquire", 0, &store.Error{Reason: store.ReasonTimeout, Certain: true})

		page := strings.Join(scrape(t, m), "\n")
		for _, labels := range []string{
			`request_duration_seconds_count{op="acquire",outcome="yes"`,
			`request_duration_seconds_count{op="acquire_in_line",outcome="no"`,
			`request_duration_seconds_count{op="hand_over",outcome="yes"`,
			`request_duration_seconds_count{op="renew",outcome="yes"`,
			`request_duration_seconds_count{op="renew",outcome="no"`,
			`request_duration_seconds_count{op="release",outcome="yes"`,
			`request_duration_seconds_count{op="inspect",outcome="unknown"`,
			`request_duration_seconds_count{op="acquire",outcome="failed"`,
			`errors_total{reason="broken"`, `errors_total{reason="timeout"`,
		} {
			if !strings.Contains(page, "locksidecar_store_"+labels+"} 1") {
				t.Errorf("want %s} to be 1, got:\n%s", labels, page)
			}
		}
		for _, result := range []string{`"ok"} 1`, `"lost"} 1`, `"failed"} 0`} {
			if !strings.Contains(page, "locksidecar_renewals_total{result="+result) {
				t.Errorf("want renewals with result=%s, got:\n%s", result, page)
			}
		}
	})
}
