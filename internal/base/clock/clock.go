// Package clock provides the clock that lock validity is measured on.
package clock

import (
	"math"
	"time"
)

// Instant is a reading of the machine's boot-time clock, in nanoseconds. That clock
// never steps and, unlike Go's monotonic clock, advances while the machine is
// suspended. Instants are comparable between the processes of one boot of one machine.
type Instant int64

// Never is later than every reading.
const Never Instant = math.MaxInt64

// Func returns the current Instant. Tests substitute a virtual clock.
type Func func() Instant

// Add returns i+d.
func (i Instant) Add(d time.Duration) Instant { return i + Instant(d) }

// Sub returns i-earlier.
func (i Instant) Sub(earlier Instant) time.Duration { return time.Duration(i - earlier) }

// Milliseconds returns the reading in whole milliseconds, rounded down.
func (i Instant) Milliseconds() int64 { return time.Duration(i).Milliseconds() }

// Microseconds returns the reading in whole microseconds, rounded down.
func (i Instant) Microseconds() int64 { return time.Duration(i).Microseconds() }
