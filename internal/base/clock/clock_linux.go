package clock

import (
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// jitter is the largest change of an offset that counts as measurement noise.
	// Any suspension is much longer.
	jitter = 20 * time.Microsecond

	// maxMeasurement is the longest measurement that is precise enough to cache.
	maxMeasurement = 100 * time.Microsecond
)

// offsets records how far two other clocks are ahead of time.Since(processStart).
type offsets struct {
	wall time.Duration
	boot time.Duration
}

var (
	processStart = time.Now()
	cached       atomic.Pointer[offsets]
)

func init() { cached.Store(new(offsets)) }

// BootTime returns the time on CLOCK_BOOTTIME. Go's monotonic clock is
// CLOCK_MONOTONIC, which does not advance while the machine is suspended
// (golang/go#24595).
//
// Reading CLOCK_BOOTTIME needs a system call, so BootTime caches its offset from the
// monotonic clock. Only a suspension changes that offset. A suspension also changes
// the wall clock's offset, which can be checked without a system call. That check misses a
// suspension only if the wall clock is set back by the same time before the next reading.
//
// A system call for every reading lowered the rate of acquisitions and releases over HTTP by 6
// to 12 %.
func BootTime() Instant {
	now := time.Now()
	before := now.Sub(processStart)
	wall := time.Duration(now.UnixNano()) - before

	previous := cached.Load()
	if (wall - previous.wall).Abs() < jitter {
		return Instant(before + previous.boot)
	}

	kernel := readBootTime()
	after := time.Since(processStart)

	// The offset never decreases, so that the result never goes back.
	next := &offsets{wall: wall, boot: previous.boot}
	if boot := kernel - after; boot > previous.boot+jitter {
		next.boot = boot
	}
	if after-before < maxMeasurement {
		cached.CompareAndSwap(previous, next)
	}
	return Instant(after + next.boot)
}

func readBootTime() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		// No lock is safe without a clock. Every kernel that Go supports has this one.
		panic(fmt.Sprintf("clock_gettime(CLOCK_BOOTTIME): %v", err))
	}
	return time.Duration(ts.Nano())
}
