// Package waitlimit finds a value of the parameter wait that a sidecar accepts. A client
// does not know LOCKSIDECAR_MAX_WAIT, and versions up to 0.3.0 reject wait=forever.
package waitlimit

import (
	"time"

	"github.com/locksidecar/locksidecar/internal/duration"
)

const (
	// defaultMax is the default of LOCKSIDECAR_MAX_WAIT.
	defaultMax = time.Hour

	// shortest is the wait below which polling is as good.
	shortest = time.Second
)

// Accepted is what the sidecar has not rejected so far.
type Accepted struct {
	longest time.Duration
	forever bool // false for an older sidecar, or if LOCKSIDECAR_MAX_WAIT is 0s
}

// Any returns the state before the first request.
func Any() Accepted { return Accepted{longest: duration.Forever, forever: true} }

// Choose returns the wait of the next request. It prefers one that covers the remaining
// time, because each further request joins the end of the queue. If that is
// [duration.Forever], the caller must end the request when its own limit is reached.
func (a Accepted) Choose(remaining time.Duration) time.Duration {
	if a.forever && (remaining == duration.Forever || remaining > a.longest) {
		return duration.Forever
	}

	wait := min(remaining, a.longest)
	if wait == duration.Forever {
		return defaultMax
	}

	// Round the wait up. Rounding down would leave time for one more request.
	return duration.SaturatingAdd(wait, time.Millisecond-1).Truncate(time.Millisecond)
}

// Exclude records that the sidecar has rejected a wait. If it allows no waiting at all,
// the repeated requests act as polls.
func (a *Accepted) Exclude(wait time.Duration) {
	switch {
	case wait == duration.Forever:
		a.forever = false
	case wait/2 < shortest:
		a.longest = 0
	default:
		a.longest = wait / 2
	}
}

// Parameter formats a wait for a request.
func Parameter(wait time.Duration) string {
	if wait == duration.Forever {
		return "forever"
	}
	return wait.String()
}
