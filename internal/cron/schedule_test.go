package cron

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func mustParse(t *testing.T, expression string) *Schedule {
	t.Helper()
	s, err := Parse(expression)
	if err != nil {
		t.Fatalf("Parse(%q): %v", expression, err)
	}
	return s
}

func TestTicks(t *testing.T) {
	const berlin, newYork = "CRON_TZ=Europe/Berlin ", "TZ=America/New_York "

	// Each case lists consecutive ticks. In 2027, Berlin changes its clocks on March 28
	// and October 31 at 01:00 UTC.
	for name, tt := range map[string]struct{ expression, ticks string }{
		"weekdays":                  {"0 9,17 * * 1-5", "2027-01-07T17:00Z 2027-01-08T09:00Z 2027-01-08T17:00Z 2027-01-11T09:00Z"},
		"names":                     {"0 9 * JAN,feb Mon-fri", "2027-02-25T09:00Z 2027-02-26T09:00Z 2028-01-03T09:00Z"},
		"uneven step":               {"*/45 * * * *", "2027-01-01T23:00Z 2027-01-01T23:45Z 2027-01-02T00:00Z 2027-01-02T00:45Z"},
		"monthly":                   {"@monthly", "2027-01-01T00:00Z 2027-02-01T00:00Z 2027-03-01T00:00Z"},
		"the 31st":                  {"0 0 31 * *", "2027-01-31T00:00Z 2027-03-31T00:00Z 2027-05-31T00:00Z"},
		"leap day":                  {berlin + "0 12 29 2 *", "2028-02-29T12:00+01:00 2032-02-29T12:00+01:00"},
		"7 is Sunday":               {"0 0 * * 6-7", "2027-01-02T00:00Z 2027-01-03T00:00Z 2027-01-09T00:00Z"},
		"Sunday alone":              {"0 0 * * 3,7", "2027-01-03T00:00Z 2027-01-06T00:00Z 2027-01-10T00:00Z"},
		"range to Sunday":           {"0 0 * * Fri-Sun", "2027-01-02T00:00Z 2027-01-03T00:00Z 2027-01-08T00:00Z"},
		"step that meets Sunday":    {"0 0 * * 3-7/2", "2027-01-01T00:00Z 2027-01-03T00:00Z 2027-01-06T00:00Z"},
		"step that misses Sunday":   {"0 0 * * 4-7/2", "2027-01-02T00:00Z 2027-01-07T00:00Z"},
		"step as long as the range": {"*/60 */24 * * *", "2027-01-01T00:00Z 2027-01-02T00:00Z"},
		"day or weekday":            {"0 0 13 * 5", "2027-01-08T00:00Z 2027-01-13T00:00Z 2027-01-15T00:00Z"},
		"day step or weekday":       {"0 0 */10 * 5", "2027-01-08T00:00Z 2027-01-11T00:00Z 2027-01-15T00:00Z"},
		"question mark and tabs":    {" 0\t0 ? * 1\r\n", "2027-01-04T00:00Z 2027-01-11T00:00Z"},
		"interval":                  {newYork + "@every 90m", "2027-01-01T00:00Z 2027-01-01T01:30Z 2027-01-01T03:00Z"},
		"half-hour zone":            {"TZ=Asia/Kolkata @hourly", "2027-01-01T00:30Z 2027-01-01T01:30Z"},
		"end of a leap year":        {berlin + "@daily", "2040-12-30T00:00+01:00 2040-12-31T00:00+01:00 2041-01-01T00:00+01:00 2041-01-02T00:00+01:00"},

		"spring, daytime":           {berlin + "0 9 * * *", "2027-03-27T09:00+01:00 2027-03-28T09:00+02:00"},
		"spring, skipped time":      {berlin + "30 2 * * *", "2027-03-27T02:30+01:00 2027-03-28T03:00+02:00 2027-03-29T02:30+02:00"},
		"spring, two skipped times": {berlin + "0,30 2,3 * * 0", "2027-03-21T03:30+01:00 2027-03-28T03:00+02:00 2027-03-28T03:30+02:00"},
		"spring, wildcard":          {berlin + "15 * * * *", "2027-03-28T01:15+01:00 2027-03-28T03:15+02:00"},
		"spring, skipped midnight":  {"TZ=America/Havana @daily", "2027-03-13T00:00-05:00 2027-03-14T01:00-04:00 2027-03-15T00:00-04:00"},
		"autumn, daytime":           {newYork + "0 9 * * *", "2027-11-06T09:00-04:00 2027-11-07T09:00-05:00"},
		"autumn, repeated time":     {berlin + "30 2 * * *", "2027-10-30T02:30+02:00 2027-10-31T02:30+02:00 2027-11-01T02:30+01:00"},
		"autumn, around the change": {berlin + "0 2,3 * * *", "2027-10-31T02:00+02:00 2027-10-31T03:00+01:00 2027-11-01T02:00+01:00"},
		"autumn, wildcard":          {berlin + "*/45 * * * *", "2027-10-31T02:00+02:00 2027-10-31T02:45+02:00 2027-10-31T02:00+01:00 2027-10-31T02:45+01:00 2027-10-31T03:00+01:00"},
		"autumn, hourly":            {berlin + "@hourly", "2027-10-31T02:00+02:00 2027-10-31T02:00+01:00 2027-10-31T03:00+01:00"},
		"both changes in between":   {berlin + "@yearly", "2027-01-01T00:00+01:00 2028-01-01T00:00+01:00"},
	} {
		t.Run(name, func(t *testing.T) {
			s := mustParse(t, tt.expression)
			var previous time.Time
			for text := range strings.FieldsSeq(tt.ticks) {
				tick, err := time.Parse("2006-01-02T15:04Z07:00", text)
				if err != nil {
					t.Fatal(err)
				}
				if !previous.IsZero() {
					checkConsecutive(t, s, previous.UTC(), tick.UTC())
				}
				previous = tick
			}
		})
	}
}

// checkConsecutive checks the times between two ticks, as hosts in several zones see them.
func checkConsecutive(t *testing.T, s *Schedule, tick, next time.Time) {
	t.Helper()
	times := []time.Time{next.Add(-time.Nanosecond)}
	for _, delay := range []time.Duration{0, time.Second, 29 * time.Minute, 31 * time.Minute, time.Hour, 2 * time.Hour, next.Sub(tick) / 2} {
		if at := tick.Add(delay); at.Before(next) {
			times = append(times, at)
		}
	}

	for _, at := range times {
		for _, hostOffset := range []int{0, 9 * 3600, -8 * 3600} {
			at = at.In(time.FixedZone("", hostOffset))
			if gotTick, gotNext := s.Latest(at), s.Next(at); gotTick != tick || gotNext != next {
				t.Fatalf("at %v: latest = %v and next = %v, want %v and %v", at, gotTick, gotNext, tick, next)
			}
		}
	}
}

func TestParseNamesTheProblem(t *testing.T) {
	for expression, want := range map[string]string{
		"":                          "@daily",
		"CRON_TZ=Europe/Berlin":     "@daily",
		"* * * *":                   "4",
		"0 0 9 * * *":               "6",
		"60 * * * *":                "60",
		"* * * * 8":                 "8",
		"* * * * funday":            "funday",
		"*/0 * * * *":               "step",
		", * * * *":                 "date",
		"0 0 30 2 *":                "date",
		"@reboot":                   "@reboot",
		"@sometimes":                "@sometimes",
		"@every soon":               "soon",
		"TZ=Europe/Bonn @daily":     `"Europe/Bonn"`,
		"CRON_TZ= @daily":           `""`,
		"CRON_TZ=Local @daily":      `"Local"`,
		"TZ=UTC TZ=Japan * * * * *": "6",
	} {
		if _, err := Parse(expression); err == nil || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("Parse(%q) = %v, want an error with %q", expression, err, want)
		}
	}
}
