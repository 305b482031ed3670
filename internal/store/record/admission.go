package record

import (
	"sync"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
)

// Bounds of the pause that a throttling server can ask for.
const (
	minThrottle = time.Second
	maxThrottle = time.Minute
)

// admission keeps the store's capacity for renewals and releases.
type admission struct {
	mu             sync.Mutex
	throttledUntil clock.Instant
	claimsUntil    clock.Instant // when the claims so far are within Limits.Rate
}

func (a *admission) throttle(now clock.Instant, pause time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.throttledUntil = max(a.throttledUntil, now.Add(pause))
}

// pause returns how much longer only renewals and releases may be sent.
func (a *admission) pause(now clock.Instant) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	return max(0, a.throttledUntil.Sub(now))
}

// throttled returns an error during a pause.
func (a *admission) throttled(now clock.Instant) error {
	if pause := a.pause(now); pause > 0 {
		return Throttled(pause)
	}
	return nil
}

// admitClaim counts a new claim, or refuses it if it exceeds the rate.
func (a *admission) admitClaim(now clock.Instant, limits Limits) error {
	if limits.Rate == 0 {
		return nil
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	until := max(a.claimsUntil, now).Add(limits.interval())
	if until.Sub(now) > time.Duration(max(limits.Burst, 1))*limits.interval() {
		return limitError("this store allows each sidecar at most %g acquisitions per second", limits.Rate)
	}
	a.claimsUntil = until
	return nil
}

// interval returns the time between two claims at the highest rate.
func (l Limits) interval() time.Duration {
	if l.Rate == 0 {
		return 0
	}
	return time.Duration(float64(time.Second) / l.Rate)
}
