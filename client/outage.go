package client

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"sync"
	"time"
)

const (
	// A waiting request probes after each probeDelay, unless the client has done so within
	// probeInterval.
	probeDelay    = 5 * time.Second
	probeInterval = 10 * time.Second
	probeTimeout  = 10 * time.Second

	// minWarningInterval limits the log if failures and successes alternate.
	minWarningInterval = 10 * time.Second
)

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
func (c *Client) probeWhileWaiting() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	timer := time.AfterFunc(probeDelay, func() {
		for ; ctx.Err() == nil; sleep(ctx, probeDelay) {
			if c.outages.claimProbe() {
				c.probe(ctx)
			}
		}
	})
	return func() {
		timer.Stop()
		cancel()
	}
}

// probe reads the status, which unlike the holders needs no request to a Kubernetes API server.
func (c *Client) probe(waiting context.Context) {
	// Canceling the request would close a connection of the callPool.
	ctx, cancel := c.withTimeout(context.Background(), probeTimeout)
	defer cancel()

	var status struct{ Store string }
	_, err := c.call(ctx, http.MethodGet, "/", url.Values{"limit": {"0"}}, &status)
	switch {
	case waiting.Err() != nil: // the waiting request has a newer result
	case errors.As(err, new(*UnreachableError)):
		c.outages.failed(err)
	case err != nil: // a refusal says nothing about the waiting request
	case status.Store != "ok":
		c.outages.failed(errors.New(status.Store))
	default:
		c.outages.succeeded()
	}
}
