package job

import (
	"context"
	"errors"
	"time"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/base/duration"
	"github.com/locksidecar/locksidecar/internal/cli"
)

const (
	// defaultMaxWait is the default of LOCKSIDECAR_MAX_WAIT.
	defaultMaxWait = time.Hour

	// shortestWait is the wait below which polling is as good.
	shortestWait = time.Second
)

// lockWait divides a wait for a lock into requests that the sidecar accepts. A client does
// not know LOCKSIDECAR_MAX_WAIT, and versions up to 0.3.0 reject wait=forever.
type lockWait struct {
	start time.Time
	limit time.Duration

	// What the sidecar has not rejected so far.
	longest time.Duration
	forever bool // false for an older sidecar, or if LOCKSIDECAR_MAX_WAIT is 0s
}

// startLockWait starts a wait. The limit can be [duration.Forever].
func startLockWait(limit time.Duration) *lockWait {
	return &lockWait{start: time.Now(), limit: limit, longest: duration.Forever, forever: true}
}

// remaining returns the time until the limit.
func (w *lockWait) remaining() time.Duration {
	if w.limit == duration.Forever {
		return duration.Forever
	}
	return max(0, w.limit-time.Since(w.start))
}

// next returns the wait of the next request, and a context that enforces the limit if the
// sidecar is asked to wait forever.
func (w *lockWait) next(ctx context.Context) (wait time.Duration, _ context.Context, _ context.CancelFunc) {
	remaining := w.remaining()
	wait = w.choose(remaining)
	if wait != duration.Forever || remaining == duration.Forever {
		return wait, ctx, func() {}
	}

	ctx, cancel := context.WithTimeoutCause(ctx, remaining, cli.ErrWaitEnded)
	return wait, ctx, cancel
}

// mustRepeat reports whether a failed request must be repeated at once, with another wait.
func (w *lockWait) mustRepeat(wait time.Duration, err error) bool {
	if cli.Code(err) == "invalid_wait" && wait > 0 {
		w.exclude(wait)
		return true
	}

	// A last request shows whether the lock is held or the store is unavailable.
	return errors.Is(err, cli.ErrWaitEnded)
}

// choose prefers a wait that covers the remaining time, because each further request joins
// the end of the queue.
func (w *lockWait) choose(remaining time.Duration) time.Duration {
	if w.forever && (remaining == duration.Forever || remaining > w.longest) {
		return duration.Forever
	}

	wait := min(remaining, w.longest)
	if wait == duration.Forever {
		return defaultMaxWait
	}

	// Round the wait up. Rounding down would leave time for one more request.
	return duration.SaturatingAdd(wait, time.Millisecond-1).Truncate(time.Millisecond)
}

// exclude records that the sidecar has rejected a wait. If it allows no waiting at all,
// the repeated requests act as polls.
func (w *lockWait) exclude(wait time.Duration) {
	switch {
	case wait == duration.Forever:
		w.forever = false
	case wait/2 < shortestWait:
		w.longest = 0
	default:
		w.longest = wait / 2
	}
}

// waitParameter formats a wait for a request.
func waitParameter(wait time.Duration) string {
	if wait == duration.Forever {
		return api.WaitForever
	}
	return wait.String()
}
