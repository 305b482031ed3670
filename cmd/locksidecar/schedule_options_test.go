package main

import (
	"strings"
	"syscall"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestScheduleReportsAHostZoneWithOtherTicks(t *testing.T) {
	t.Parallel()
	_, sidecar := throughSidecar(t, redistest.Start(t).Addr())

	for key, tt := range map[string]struct {
		zone, expression string
		wantLines        int
	}{
		"other-ticks": {"America/New_York", "0 3 * * *", 1},
		"in-summer":   {"Europe/London", "0 3 * * *", 1},
		"named":       {"America/New_York", "CRON_TZ=UTC 0 3 * * *", 0},
		"same-ticks":  {"America/New_York", "@hourly", 0},
		"utc":         {"UTC", "0 3 * * *", 0},
	} {
		cmd := sidecartest.Command(t, sidecartest.Binary(t), sidecar.cli().env, "schedule", key, tt.expression, "--", "true")
		cmd.Env = append(cmd.Env, "TZ="+tt.zone)
		p := sidecartest.Launch(t, cmd)
		verify.Eventually(t, "the schedule has started", func() bool {
			return strings.Contains(sidecar.CallAdmin("/metrics").Body, `{key="`+key+`",`)
		})
		p.Signal(syscall.SIGTERM)

		got := p.WantExit(0).Stderr.String()
		if strings.Count(got, "\n") != tt.wantLines || strings.Count(got, "CRON_TZ="+tt.zone) != tt.wantLines {
			t.Errorf("%s: stderr = %q, want %d lines that name the zone", key, got, tt.wantLines)
		}
	}
}

func TestVerboseScheduleShowsTheNextTick(t *testing.T) {
	t.Parallel()
	c, _ := throughSidecar(t, redistest.Start(t).Addr())
	c.asSchedule().start("-v", "k", "@every 876000h", "--", "true").Await("the next tick is 2069-12-07T00:00:00Z")
}

func TestScheduleAppliesBackgroundWait(t *testing.T) {
	t.Parallel()
	c, _ := throughSidecar(t, redistest.Start(t).Addr())
	p := c.asSchedule().start("--background-wait", "10ms", "k", "@every 1s", "--", "sh", "-c", "sleep 600 &")
	p.Await("within 10ms (--background-wait)")
}
