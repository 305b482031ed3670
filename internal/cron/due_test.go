package cron

import (
	"testing"
	"time"
)

func TestMissed(t *testing.T) {
	const (
		office = "0 9-17 * * 1-5"
		berlin = "CRON_TZ=Europe/Berlin 30 2 * * *"
	)
	tests := map[string]struct {
		expression, succeeded, now, due string
		missed                          bool
	}{
		"weekend":                   {office, "2027-01-08 17:00", "2027-01-10 12:00", "2027-01-08 17:00", false},
		"within the grace time":     {office, "2027-01-08 17:00", "2027-01-11 09:19", "2027-01-08 17:00", false},
		"after the grace time":      {office, "2027-01-08 17:00", "2027-01-11 09:20", "2027-01-11 09:00", true},
		"success before it was due": {office, "2027-01-11 09:00", "2027-01-11 09:05", "2027-01-08 17:00", false},
		"winter":                    {berlin, "2027-01-07 01:30", "2027-01-08 01:00", "2027-01-07 01:30", false},
		"summer":                    {berlin, "2027-07-07 00:30", "2027-07-08 01:00", "2027-07-08 00:30", true},
		"skipped time":              {berlin, "2027-03-27 01:30", "2027-03-28 01:20", "2027-03-28 01:00", true},
		"repeated time":             {berlin, "2027-10-31 00:30", "2027-10-31 02:00", "2027-10-31 00:30", false},
		"day of 25 hours":           {berlin, "2027-10-31 00:30", "2027-11-01 01:49", "2027-10-31 00:30", false},
		"period below the grace":    {"@every 5m", "2027-01-08 11:40", "2027-01-08 12:04", "2027-01-08 11:40", false},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			inUTC := func(text string) time.Time {
				parsed, err := time.Parse("2006-01-02 15:04", text)
				if err != nil {
					t.Fatal(err)
				}
				return parsed
			}
			schedule, err := Parse(test.expression)
			if err != nil {
				t.Fatal(err)
			}

			due, missed := schedule.Missed(inUTC(test.succeeded), inUTC(test.now), 20*time.Minute)
			if !due.Equal(inUTC(test.due)) || missed != test.missed {
				t.Errorf("Missed = %v, %t; want %s, %t", due, missed, test.due, test.missed)
			}
		})
	}
}
