package clock

import (
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestBootTimeMatchesUptime(t *testing.T) {
	text, err := os.ReadFile("/proc/uptime") // in hundredths of a second
	if err != nil {
		t.Fatal(err)
	}
	uptime, err := strconv.ParseFloat(strings.Fields(string(text))[0], 64)
	if err != nil {
		t.Fatal(err)
	}
	if off := time.Duration(uptime*float64(time.Second)) - time.Duration(BootTime()); off.Abs() > time.Second {
		t.Errorf("difference from /proc/uptime = %v, want at most 1s", off)
	}
}
