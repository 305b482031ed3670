package redis

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
)

// idleAfter exceeds the interval of the pings that a sidecar sends while it has locks or waiters.
const idleAfter = 11 * time.Second

// activity pauses periodic requests while a store is not used, because some services bill each
// command. Requests count as use, and so do the events of a subscription: its connection ends
// when a server restarts or fails.
type activity struct {
	last    atomic.Int64 // a clock.Instant
	resumed broadcast
}

// note records a use, and reports whether the store was idle.
func (a *activity) note() (wasIdle bool) {
	now := clock.BootTime()
	previous := clock.Instant(a.last.Swap(int64(now)))
	if now.Sub(previous) < idleAfter {
		return false
	}

	a.resumed.announce()
	return true
}

func (a *activity) idle() bool {
	return clock.BootTime().Sub(clock.Instant(a.last.Load())) >= idleAfter
}

// await returns when the store is in use, or ctx is done.
func (a *activity) await(ctx context.Context) {
	resumed := a.resumed.next()
	if !a.idle() {
		return
	}

	select {
	case <-resumed:
	case <-ctx.Done():
	}
}
