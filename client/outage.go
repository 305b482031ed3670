package client

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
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
	kinds    []string // of the failures that were logged in this outage
	warnedAt time.Time
	probedAt time.Time
}

// failed logs each kind of failure once in an outage, so that the first does not hide a later one.
func (o *outageLog) failed(kind string, err error) {
	o.mu.Lock()
	isFirst := len(o.kinds) == 0
	isNew := !slices.Contains(o.kinds, kind) && time.Since(o.warnedAt) >= minWarningInterval
	if isNew {
		o.kinds = append(o.kinds, kind)
		o.warnedAt = time.Now()
	}
	o.mu.Unlock()

	switch {
	case isNew && isFirst:
		slog.Warn("locksidecar: locks are unavailable; still waiting", "url", o.url, "err", err)
	case isNew:
		slog.Warn("locksidecar: locks are still unavailable", "url", o.url, "err", err)
	}
}

func (o *outageLog) succeeded() {
	o.mu.Lock()
	wasFailing := len(o.kinds) > 0
	o.kinds = nil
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
		c.outages.failed(Code(err), err)
	case err != nil: // a refusal says nothing about the waiting request
	case status.Store != "ok":
		c.outages.failed("status", errors.New(status.Store))
	default:
		c.outages.succeeded()
	}
}
