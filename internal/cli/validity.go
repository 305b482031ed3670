package cli

import (
	"context"
	"net/http"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/cli/transport"
)

type sidecarClock = transport.SidecarClock[clock.Instant]

// measureClock measures the sidecar's clock with a grant that has just been read. The
// request for it was sent at the given time.
func (c *Client) measureClock(grant Grant, sentAt clock.Instant) sidecarClock {
	return transport.MeasureClock(clock.BootTime, transport.Validity(grant.Validity), sentAt, grant.WaitedMS, func(ctx context.Context, current *transport.Validity) error {
		_, err := c.Call(ctx, http.MethodGet, "/locks/"+string(grant.Key), grant.Handle(), current)
		return err
	})
}
