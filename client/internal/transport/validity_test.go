package transport

import (
	"context"
	"errors"
	"testing"
	"time"
)

func TestSidecarClock(t *testing.T) {
	// The first message is written at 1,000,000 ms on our clock, and arrives 5 ms later.
	// The second has a validity of 30 s.
	tests := map[string]struct{ writtenMS, arrivedMS, wantMS int64 }{
		"same delay":   {1_010_000, 1_010_005, 1_040_005},
		"lower delay":  {1_010_000, 1_010_000, 1_040_000},
		"delayed 10 s": {1_010_000, 1_020_005, 1_040_025}, // includes 20 ms for drift
	}
	for name, test := range tests {
		for _, aheadMS := range []int64{0, -900_000, 900_000} {
			message := func(writtenMS int64) Validity {
				return Validity{ValidForMS: 30_000, ValidUntilBoottimeMS: writtenMS + aheadMS + 30_000}
			}

			var c SidecarClock[time.Duration]
			c.Observe(message(1_000_000), millis[time.Duration](1_000_005))
			c.Observe(message(test.writtenMS), millis[time.Duration](test.arrivedMS))
			got := c.ValidUntil(message(test.writtenMS)).Milliseconds()
			if got != test.wantMS {
				t.Errorf("%s, sidecar's clock ahead by %d ms: valid until %d ms, want %d", name, aheadMS, got, test.wantMS)
			}
		}
	}
}

func TestSlowSidecarClockDoesNotShortenValidity(t *testing.T) {
	var c SidecarClock[time.Duration]
	var latest Validity
	var now time.Duration
	for step := range int64(8640) { // a day, in which the sidecar's clock loses 500 ppm
		now += 10 * time.Second
		latest = Validity{ValidForMS: 30_000, ValidUntilBoottimeMS: step*9995 + 30_000}
		c.Observe(latest, now)
	}
	if got, want := c.ValidUntil(latest)-now, 30*time.Second; got != want {
		t.Errorf("validity = %v, want %v", got, want)
	}
}

func TestMeasureClock(t *testing.T) {
	// All times are milliseconds on our clock, since the request was sent.
	const validForMS = 30_000
	tests := map[string]struct {
		waited, written, arrived int64 // of the grant
		reread                   bool
		rewritten, rearrived     int64 // of the second response; 0 if it fails
		wantFrom                 int64 // the start of the validity
	}{
		"no wait":                    {0, 2, 4, false, 0, 0, 0},
		"wait":                       {1000, 1002, 1004, false, 0, 0, 999},
		"wait of an hour":            {3_600_000, 3_600_002, 3_600_004, true, 3_600_005, 3_600_006, 3_600_001},
		"wait of an hour, no reread": {3_600_000, 3_600_002, 3_600_004, true, 0, 0, 3_596_400},
		"sidecar without waited_ms":  {0, 1002, 1004, true, 1005, 1006, 1001},
		"delayed grant":              {1000, 1002, 9000, true, 9000, 9000, 1002},
		"delayed grant, no reread":   {1000, 1002, 9000, true, 0, 0, 999},
		"two delayed responses":      {1000, 1010, 3000, true, 3010, 5000, 1000 + 4}, // 4 ms for drift
		"delayed second request":     {1000, 1010, 3000, true, 8000, 8001, 999 + 7},
		"our clock was suspended":    {5000, 1002, 1004, true, 0, 0, 0},
	}
	for name, test := range tests {
		for _, aheadMS := range []int64{0, -900_000, 900_000} {
			const sentAt = time.Hour
			ours := func(ms int64) time.Duration { return sentAt + millis[time.Duration](ms) }
			message := func(writtenMS int64) Validity {
				return Validity{ValidForMS: validForMS, ValidUntilBoottimeMS: ours(writtenMS + aheadMS + validForMS).Milliseconds()}
			}

			now, reread := ours(test.arrived), false
			granted := message(test.written)
			c := MeasureClock(func() time.Duration { return now }, granted, sentAt, test.waited, func(_ context.Context, current *Validity) error {
				reread = true
				if test.rewritten == 0 {
					return errors.New("no response")
				}
				*current = message(test.rewritten)
				now = ours(test.rearrived)
				return nil
			})

			gotFrom := (c.ValidUntil(granted) - sentAt).Milliseconds() - validForMS
			if gotFrom != test.wantFrom || gotFrom > test.written || reread != test.reread {
				t.Errorf("%s, sidecar's clock ahead by %d ms: valid from %d ms with reread = %t, want %d ms (at most %d) and %t",
					name, aheadMS, gotFrom, reread, test.wantFrom, test.written, test.reread)
			}
		}
	}
}
