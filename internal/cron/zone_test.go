package cron

import (
	"testing"
	"time"
)

func TestDiffersIn(t *testing.T) {
	winterWednesday := time.Date(2027, 1, 6, 12, 20, 0, 0, time.UTC)
	for _, tt := range []struct {
		expression, zone string
		want             bool
	}{
		{"@hourly", "Asia/Kolkata", true},
		{"@hourly", "Europe/Berlin", false},
		{"*/15 * * * *", "Asia/Kolkata", false},
		{"@every 2s", "Asia/Kolkata", false},
		{"@every 1d", "Asia/Kolkata", false},
		{"@daily", "Africa/Abidjan", false},

		// The next tick is the same in both zones.
		{"@daily", "Europe/London", true},
		{"*/5 9-17 * * *", "Europe/Berlin", true},
		{"* * * * MON-FRI", "Europe/Berlin", true},
		{"0,10,30 * * * *", "Asia/Kolkata", true},
	} {
		zone, err := time.LoadLocation(tt.zone)
		if err != nil {
			t.Fatal(err)
		}
		if got := mustParse(t, tt.expression).DiffersIn(zone, winterWednesday); got != tt.want {
			t.Errorf("%q differs in %s = %v, want %v", tt.expression, tt.zone, got, tt.want)
		}
	}
}
