package clock

import (
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestBootTimeIsMonotonicAndMatchesUptime(t *testing.T) {
	last := BootTime()
	for range 100_000 {
		now := BootTime()
		if now < last {
			t.Fatalf("the clock went back by %v, want it monotonic", last.Sub(now))
		}
		last = now
	}
	text, err := os.ReadFile("/proc/uptime") // in hundredths of a second
	if err != nil {
		t.Skip("no /proc here")
	}
	uptime, err := strconv.ParseFloat(strings.Fields(string(text))[0], 64)
	if err != nil {
		t.Fatal(err)
	}
	if off := time.Duration(uptime*float64(time.Second)) - time.Duration(BootTime()); off.Abs() > time.Second {
		t.Errorf("difference from /proc/uptime = %v, want at most 1s", off)
	}
}
