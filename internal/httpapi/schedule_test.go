package httpapi

import (
	"context"
	"strings"
	"testing"
	"time"
)

func TestSchedule(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, local, _ *handler) {
		const ask = "GET /schedules/report?cron=CRON_TZ%3DEurope/Berlin+0%093+*+*+*"
		expect(t, local, ask, 200, `{"after":"1999-12-31T02:00:00Z","sleep_ms":60000,"attempts":5}`)

		time.Sleep(2*time.Hour + time.Second)
		expect(t, local, ask+"&after=1999-12-31T02:00:00Z&max_delay=1m&attempts=2", 200, `{"after":"1999-12-31T02:00:00Z",`+
			`"due":{"id":"2000-01-01T02:00:00Z","note":"cron CRON_TZ=Europe/Berlin 0 3 * * *","wait_ms":59000,"keep_ms":89999000},"attempts":2}`)
	})
}

func TestScheduleThatNamesNoAttemptsHasTheDefault(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, local, _ *handler) {
		const ask = "GET /schedules/report?cron=@hourly"
		expect(t, local, ask, 200, `"after":"2000-01-01T00:00:00Z"`)

		// Only the records end a tick.
		time.Sleep(time.Hour)
		expect(t, local, ask+"&after=2000-01-01T01:00:00Z", 200, `"due":{"id":"2000-01-01T01:00:00Z"`)
	})
}

func TestScheduleThatCannotRunIsRefused(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, local, _ *handler) {
		const ask = "GET /schedules/report?cron=@daily"
		for request, want := range map[string]string{
			"GET /schedules/report":                                        "the schedule is missing",
			"GET /schedules/report?cron=0+25+*+*+*":                        `cron \"0 25 * * *\" is not a valid expression`,
			"GET /schedules/report?cron=CRON_TZ%3DMars+@daily":             "unknown time zone",
			"GET /schedules/report?cron=" + strings.Repeat("1,", 300):      "longer than 512 bytes",
			"GET /schedules/" + strings.Repeat("k", 482) + "?cron=@hourly": "too long for the records of attempts",

			ask + "&after=yesterday": `"parameter":"after"`,
			ask + "&max_delay=0":     `"parameter":"max_delay"`,
			ask + "&attempts=0":      "attempts must be an integer from 1 to 10",
			ask + "&attempts=11":     "attempts must be an integer from 1 to 10",
			ask + "&retry_delay=0":   `"parameter":"retry_delay"`,
			ask + "&ttl=2d":          `"code":"invalid_ttl"`,
			ask + "&max_hold=soon":   `"code":"invalid_max_hold"`,
			ask + "&note=a%0Ab":      `"code":"invalid_note"`,
		} {
			expect(t, local, request, 400, want)
		}

		expect(t, local, "POST /schedules/report?cron=@daily&attempts=1", 400, "tick is required")
		expect(t, local, "GET /schedules/"+strings.Repeat("k", 481)+"?cron=@daily", 200, "sleep_ms")

		local.MaxWait = 0
		expect(t, local, ask, 400, "LOCKSIDECAR_MAX_WAIT disables waiting")
	})
}

func TestIdleScheduleLeavesTheStoreIdle(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, local, _ *handler) {
		uses := 0
		cfg := testConfig(local.Locks)
		cfg.ResumeStore = func(context.Context) { uses++ }
		h := newHandler(cfg)

		expect(t, h, "GET /schedules/report?cron=@daily", 200, `"after":"2000-01-01T00:00:00Z"`)
		first := uses
		expect(t, h, "GET /schedules/report?cron=@daily&after=2000-01-01T00:00:00Z&attempts=5", 200, "sleep_ms")
		if first == 0 || uses != first {
			t.Errorf("the two requests resumed the store %d and %d times, want only the first to", first, uses-first)
		}
	})
}

func TestJobStaysListedIfItsWorkHangsAfterALoss(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, local, _ *handler) {
		for _, key := range []string{"limited", "revoked"} {
			expect(t, local, "GET /schedules/"+key+"?cron=@hourly", 200, "sleep_ms")
			openStream(t, local, "POST /locks/"+key+"?id=2000-01-01T00:00:00Z&bind=connection&max_hold=1m")
			if key == "revoked" {
				expect(t, local, "DELETE /locks/revoked?id=2000-01-01T00:00:00Z&force=true", 204, "")
			}

			time.Sleep(2 * time.Hour)
			expect(t, local, "GET /schedules?key="+key, 200, `"state":"overdue"`)
		}
	})
}
