//go:build !linux

package clock

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// BootTime returns the time on CLOCK_MONOTONIC. On macOS, that clock advances while the
// machine sleeps. Go's monotonic clock would not do: its readings cannot be passed to
// another process.
func BootTime() Instant {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts); err != nil {
		panic(fmt.Sprintf("clock_gettime(CLOCK_MONOTONIC): %v", err)) // no lock is safe without a clock
	}
	return Instant(ts.Nano())
}
