package transport

import (
	"math"
	"time"
)

// Forever is the duration of a wait without a limit.
const Forever time.Duration = math.MaxInt64

// AcceptedWaits finds a value of the parameter wait that a sidecar accepts. A client does not
// know LOCKSIDECAR_MAX_WAIT, which limits a duration, and forbids wait=forever only if it is 0s.
// The zero value is the state before the first request.
type AcceptedWaits struct {
	rejectsDuration bool
	rejectsForever  bool
}

// Choose returns the wait of the next request. It prefers one that covers the remaining
// time, because each further request joins the end of the queue. If that is
// Forever, the caller must end the request when its own limit is reached.
func (a AcceptedWaits) Choose(remaining time.Duration) time.Duration {
	switch {
	case a.rejectsForever, remaining == 0:
		return 0
	case a.rejectsDuration, remaining == Forever:
		return Forever
	}

	// Round the wait up. Rounding down would leave time for one more request.
	wait := remaining + min(time.Millisecond-1, Forever-remaining)
	return wait.Truncate(time.Millisecond)
}

// Exclude records that the sidecar has rejected a wait. If it allows no waiting at all,
// the repeated requests act as polls.
func (a *AcceptedWaits) Exclude(wait time.Duration) {
	if wait == Forever {
		a.rejectsForever = true
	} else {
		a.rejectsDuration = true
	}
}

// WaitParameter formats a wait for a request.
func WaitParameter(wait time.Duration) string {
	if wait == Forever {
		return "forever"
	}
	return wait.String()
}
