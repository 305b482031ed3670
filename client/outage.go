package client

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"
)

const (
	// probeInterval is how often a client whose requests are waiting checks the sidecar.
	probeInterval = 5 * time.Second
	probeTimeout  = 10 * time.Second

	// minWarningInterval limits the log if failures and successes alternate.
	minWarningInterval = 10 * time.Second
)

var errStateUnknown = errors.New("the sidecar cannot read the lock from its store; the sidecar's log has the cause")

// outageLog logs the start and the end of an outage that calls are waiting out.
type outageLog struct {
	url string

	mu       sync.Mutex
	failing  bool
	warnedAt time.Time
	probedAt time.Time
}

func (o *outageLog) failed(err error) {
	o.mu.Lock()
	isNew := !o.failing && time.Since(o.warnedAt) >= minWarningInterval
	if isNew {
		o.failing = true
		o.warnedAt = time.Now()
	}
	o.mu.Unlock()

	if isNew {
		slog.Warn("locksidecar: locks are unavailable; still waiting", "url", o.url, "err", err)
	}
}

func (o *outageLog) succeeded() {
	o.mu.Lock()
	wasFailing := o.failing
	o.failing = false
	o.mu.Unlock()

	if wasFailing {
		slog.Info("locksidecar: locks are available again", "url", o.url)
	}
}

// claimProbe lets one of the waiting requests probe in each interval.
func (o *outageLog) claimProbe() bool {
	o.mu.Lock()
	defer o.mu.Unlock()

	if time.Since(o.probedAt) < probeInterval {
		return false
	}
	o.probedAt = time.Now()
	return true
}

// probeWhileWaiting checks the sidecar and its store until stop is called. A queued request
// gets no response, so it shows neither a failure nor a recovery.
func (c *Client) probeWhileWaiting(key string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	timer := time.AfterFunc(probeInterval, func() {
		for ; ctx.Err() == nil; sleep(ctx, probeInterval) {
			if c.outages.claimProbe() {
				c.probe(ctx, key)
			}
		}
	})
	return func() {
		timer.Stop()
		cancel()
	}
}

func (c *Client) probe(waiting context.Context, key string) {
	// Canceling the request would close a connection of the callPool.
	ctx, cancel := c.withTimeout(context.Background(), probeTimeout)
	defer cancel()

	snapshot, err := c.Holders(ctx, key)
	switch {
	case waiting.Err() != nil: // the waiting request has a newer result
	case Temporary(err):
		c.outages.failed(err)
	case snapshot.State == "unknown":
		c.outages.failed(errStateUnknown)
	case err == nil:
		c.outages.succeeded()
	}
}
