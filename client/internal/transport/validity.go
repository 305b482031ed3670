package transport

import (
	"context"
	"time"
)

// A validity counts from when the sidecar wrote it, and a message can be read much later.
// The sidecar also reports its clock, but that may not be ours: even a loopback address or
// a Unix socket can be forwarded to another machine. Readings of the two clocks are
// therefore never compared. Instead, their offset is measured for each grant.

const (
	// PromptResponse is the longest round trip that measures the offset well enough.
	PromptResponse = 10 * time.Millisecond

	// maxMeasurement bounds the request that measures the offset again.
	maxMeasurement = 10 * time.Second

	// driftDivisor allows the clocks to drift apart by 0.1 %, which is twice the
	// largest frequency correction of NTP.
	driftDivisor = 1000
)

// Validity has the fields of a grant or an event that say how long the lock is valid.
type Validity struct {
	ValidForMS           int64 `json:"valid_for_ms"`
	ValidUntilBoottimeMS int64 `json:"valid_until_boottime_ms"`
}

// writtenAtMS returns the time of the message on the sidecar's clock.
func (v Validity) writtenAtMS() int64 { return v.ValidUntilBoottimeMS - v.ValidForMS }

// Instant is a reading of our clock, in nanoseconds.
type Instant interface{ ~int64 }

func millis[I Instant](n int64) I { return I(n) * I(time.Millisecond) }

// SidecarClock converts the sidecar's deadlines to our clock.
//
// The first offset is a lower bound. Each event gives an upper bound, which is too high by
// the event's delay. The offset rises towards it only as fast as the clocks can drift, so
// a delayed event cannot extend a validity.
type SidecarClock[I Instant] struct {
	offset     I // our reading minus the sidecar's
	measuredAt I // 0 before the first message
}

// Observe measures the offset with a message, as if it was written at the given time.
func (c *SidecarClock[I]) Observe(v Validity, at I) {
	offset := at - millis[I](v.writtenAtMS())
	if c.measuredAt != 0 {
		drift := time.Duration(at-c.measuredAt).Abs() / driftDivisor
		offset = min(offset, c.offset+I(drift))
	}

	c.offset = offset
	c.measuredAt = at
}

// ValidUntil returns the end of an observed validity.
func (c *SidecarClock[I]) ValidUntil(v Validity) I {
	return millis[I](v.ValidUntilBoottimeMS) + c.offset
}

// MeasureClock measures the sidecar's clock with a grant that has just been read. The
// request for it was sent at sentAt, and the grant says that it has waited for waitedMS.
// reread requests the grant's current validity.
//
// It assumes the oldest possible response, so that no delay can extend the validity.
func MeasureClock[I Instant](now func() I, granted Validity, sentAt I, waitedMS int64, reread func(context.Context, *Validity) error) SidecarClock[I] {
	receivedAt := now()
	waited := millis[I](waitedMS)
	writtenAt := sentAt + waited - waited/driftDivisor
	if writtenAt > receivedAt { // the clocks disagree, as after a suspension
		writtenAt = sentAt
	}

	var measured SidecarClock[I]
	if time.Duration(receivedAt-writtenAt) > PromptResponse {
		// Either the response is old, or it was written later. A second request shows which.
		// It ignores the caller's context, because the caller must learn of the grant.
		ctx, cancel := context.WithTimeout(context.Background(), min(millis[time.Duration](granted.ValidForMS), maxMeasurement))
		defer cancel()

		var current Validity
		if err := reread(ctx, &current); err == nil {
			age := millis[I](max(0, current.writtenAtMS()-granted.writtenAtMS()))
			measured.Observe(granted, max(writtenAt, receivedAt-age))
			measured.Observe(current, now())
			return measured
		}
	}
	measured.Observe(granted, writtenAt)
	return measured
}
