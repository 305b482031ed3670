package record

import (
	"errors"
	"sync"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/store"
)

const (
	// callsPerRequest covers a conflict, a read and another write, and leaves a reserve.
	callsPerRequest = 4

	latencyMemory       = time.Minute
	maxSuggestedTimeout = 30 * time.Second

	// A call that is abandoned sooner belongs to a lock with a short TTL, which needs its
	// remaining time for retries.
	minSlowTimeout = 2 * time.Second
)

// latency is the duration of the slowest recent call to the backend.
type latency struct {
	mu      sync.Mutex
	longest time.Duration
	at      clock.Instant
}

// observe notes a call. One that timed out would have taken at least as long.
func (l *latency) observe(sent, now clock.Instant, err error) {
	took := now.Sub(sent)
	if failure, failed := errors.AsType[*store.Error](err); failed && (failure.Reason != store.ReasonTimeout || took < minSlowTimeout) {
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if took >= l.longest || now.Sub(l.at) > latencyMemory {
		l.longest = took
		l.at = now
	}
}

// suggestedTimeout returns how long a request may need now.
func (l *latency) suggestedTimeout(now clock.Instant) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()

	if now.Sub(l.at) > latencyMemory {
		return 0
	}
	return min(callsPerRequest*l.longest, maxSuggestedTimeout)
}
