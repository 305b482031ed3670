package cli

import (
	"context"
	"net/http"
	"time"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/base/duration"
)

// A validity counts from when the sidecar wrote it, and a message can be read much later.
// The sidecar also reports its clock, but that may not be ours: even a loopback address or
// a Unix socket can be forwarded to another machine. Readings of the two clocks are
// therefore never compared. Instead, their offset is measured for each grant.

const (
	// promptResponse is the longest round trip that measures the offset well enough.
	promptResponse = 10 * time.Millisecond

	// maxMeasurement bounds the request that measures the offset again.
	maxMeasurement = 10 * time.Second

	// driftDivisor allows the clocks to drift apart by 0.1 %, which is twice the
	// largest frequency correction of NTP.
	driftDivisor = 1000
)

// sidecarClock converts the sidecar's deadlines to [clock.BootTime].
//
// Each message gives an upper bound for the offset, which is too high by the message's
// delay. The lowest bound applies, so a delayed message cannot extend a validity.
type sidecarClock struct {
	origin     clock.Instant // our reading when the sidecar's was zero
	measuredAt clock.Instant // 0 before the first message
}

// observe measures the offset with a message that arrived at the given time.
func (c *sidecarClock) observe(v api.Validity, at clock.Instant) {
	origin := at.Add(-duration.Millis(v.ValidUntilBoottimeMS - v.ValidForMS))
	if c.measuredAt != 0 {
		drift := at.Sub(c.measuredAt).Abs() / driftDivisor
		origin = min(origin, c.origin.Add(drift))
	}

	c.origin = origin
	c.measuredAt = at
}

// validUntil returns the end of an observed validity.
func (c *sidecarClock) validUntil(v api.Validity) clock.Instant {
	return c.origin.Add(duration.Millis(v.ValidUntilBoottimeMS))
}

// measureClock measures the sidecar's clock with a grant that has just been read. The
// request for it was sent at the given time.
func (c *Client) measureClock(grant Grant, sentAt clock.Instant) sidecarClock {
	var measured sidecarClock
	receivedAt := clock.BootTime()
	measured.observe(grant.Validity, receivedAt)
	if receivedAt.Sub(sentAt) <= promptResponse {
		return measured
	}

	// Either the request has waited, or the response is old. A second request shows which.
	// It ignores the caller's context, because the caller must learn of the grant.
	ctx, cancel := context.WithTimeout(context.Background(), min(duration.Millis(grant.ValidForMS), maxMeasurement))
	defer cancel()

	var current api.Validity
	if _, err := c.Call(ctx, http.MethodGet, "/locks/"+string(grant.Key), grant.Handle(), &current); err != nil {
		measured.observe(grant.Validity, sentAt) // assume the oldest possible response
		return measured
	}
	measured.observe(current, clock.BootTime())
	return measured
}
