package cron

import (
	"strings"
	"testing"
	"time"
)

func wantRefusal(t *testing.T, expression, want string) {
	t.Helper()
	if _, err := Parse(expression); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("Parse(%q) = %v, want an error with %q", expression, err, want)
	}
}

func TestOtherSpellingsHaveTheSameTicks(t *testing.T) {
	for spelling, usual := range map[string]string{
		"@DAILY":                      "@daily",
		"TZ=Europe/Berlin @Hourly":    "TZ=Europe/Berlin @hourly",
		"@every 1d":                   "@every 24h",
		"@EVERY 1 hour 30 min":        "@every 90m",
		"0 9 * * Monday":              "0 9 * * 1",
		"0 9 * * friday-SUNDAY":       "0 9 * * 5,6,0",
		"0 9 1 January,June-July *":   "0 9 1 1,6,7 *",
		` "0 9 * * *" `:               "0 9 * * *",
		`'TZ=Asia/Tokyo 0 9 * * *'`:   "TZ=Asia/Tokyo 0 9 * * *",
		`TZ="Asia/Tokyo" "0 9 * * *"`: "TZ=Asia/Tokyo 0 9 * * *",

		// The CronJob controller rounds these too.
		"@every 0":      "@every 1s",
		"@every -5m":    "@every 1s",
		"@every 2500ms": "@every 2s",
	} {
		t.Run(spelling, func(t *testing.T) {
			got, want := mustParse(t, spelling), mustParse(t, usual)
			if got.NamesZone() != want.NamesZone() {
				t.Errorf("NamesZone() = %v, want %v", got.NamesZone(), want.NamesZone())
			}

			sent := mustParse(t, got.String())
			at := time.Date(2027, 10, 30, 22, 0, 0, 0, time.UTC) // before Berlin's repeated hour
			for range 10 {
				next := want.Next(at)
				if !got.Next(at).Equal(next) || !sent.Next(at).Equal(next) {
					t.Fatalf("Next(%v) = %v, and %v for %q, want %v", at, got.Next(at), sent.Next(at), sent, next)
				}
				at = next
			}
		})
	}
}

func TestRefusalNamesTheFieldAndTheCause(t *testing.T) {
	for expression, want := range map[string]string{
		"60 * * * *":        `minute "60": "60" is not a number from 0 to 59`,
		"0 9,24 * * *":      `hour "24"`,
		"0 9- * * *":        `hour "9-": a value is missing`,
		"0 22-2 * * *":      `hour "22-2": the range ends before it starts`,
		"0 1-2-3 * * *":     `"2-3" is not a number`,
		"*/x * * * *":       `minute "*/x": the step`,
		"0 0 * * 7/0,9-7":   `day of the week "9-7": "9" is not a number from 0 to 7`,
		"0 0 0 * *":         `day of the month "0"`,
		"0 0 L * *":         "L, W and #",
		"0 0 15W * *":       "L, W and #",
		"0 0 * * FRI#2":     "L, W and #",
		"0 0 * Juli *":      `month "Juli": "Juli" is not a number from 1 to 12, or a name`,
		"0 0 * * Mondays":   `day of the week "Mondays"`,
		"0 0 30 2 *":        "day of the month",
		"0 , * * *":         `hour ","`,
		`"0 0 * * *'`:       "minute",
		`"`:                 "1 field instead of 5",
		`""`:                "missing",
		"0 3 * *":           "4 fields instead of 5",
		"0 3, 15 * * *":     "comma",
		"0 3 * * * TZ=UTC":  "at the start",
		"@nightly":          "@daily",
		"@daily 3":          "nothing can follow @daily",
		"@REBOOT":           "no ticks",
		"@every":            "@every",
		"@every 1M":         "not a duration",
		"@every 0d":         "at least 1s",
		"@every -1d":        "at least 1s",
		"@every 1.5 second": "whole",
	} {
		wantRefusal(t, expression, want)
	}
}

// A job that asks the clock does nothing if it is retried after midnight, and that is a success.
func TestAdviceToCheckTheDateNamesTheTick(t *testing.T) {
	for _, expression := range []string{"0 0 L * *", "0 20 4 1-7 * MON", "0 20 4 * * ? 2030"} {
		wantRefusal(t, expression, "LOCK_RUN_ID gives the tick in UTC")
	}
}
