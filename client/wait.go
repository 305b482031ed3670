package client

import (
	"time"
)

const (
	// defaultMaxWait is the default of LOCKSIDECAR_MAX_WAIT.
	defaultMaxWait = time.Hour

	// shortestWait is the wait below which polling is as good.
	shortestWait = time.Second
)

// acceptedWaits finds a value of the parameter wait that a sidecar accepts. A client does not
// know LOCKSIDECAR_MAX_WAIT, and versions up to 0.3.0 reject wait=forever.
type acceptedWaits struct {
	longest time.Duration // that the sidecar has not rejected so far
	forever bool          // false for an older sidecar, or if LOCKSIDECAR_MAX_WAIT is 0s
}

// anyWait returns the state before the first request.
func anyWait() acceptedWaits { return acceptedWaits{longest: forever, forever: true} }

// choose returns the wait of the next request. It prefers one that covers the remaining
// time, because each further request joins the end of the queue. If that is
// forever, the caller must end the request when its own limit is reached.
func (a acceptedWaits) choose(remaining time.Duration) time.Duration {
	if a.forever && (remaining == forever || remaining > a.longest) {
		return forever
	}

	wait := min(remaining, a.longest)
	if wait == forever {
		return defaultMaxWait
	}

	// Round the wait up. Rounding down would leave time for one more request.
	return saturatingAdd(wait, time.Millisecond-1).Truncate(time.Millisecond)
}

// exclude records that the sidecar has rejected a wait. If it allows no waiting at all,
// the repeated requests act as polls.
func (a *acceptedWaits) exclude(wait time.Duration) {
	switch {
	case wait == forever:
		a.forever = false
	case wait/2 < shortestWait:
		a.longest = 0
	default:
		a.longest = wait / 2
	}
}

// waitParameter formats a wait for a request.
func waitParameter(wait time.Duration) string {
	if wait == forever {
		return "forever"
	}
	return wait.String()
}
