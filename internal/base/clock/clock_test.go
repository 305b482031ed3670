package clock

import "testing"

func TestBootTimeIsMonotonic(t *testing.T) {
	last := BootTime()
	for range 100_000 {
		now := BootTime()
		if now < last {
			t.Fatalf("the clock went back by %v, want it monotonic", last.Sub(now))
		}
		last = now
	}
}
