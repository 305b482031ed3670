package job

import (
	"context"
	"net/http"
	"net/url"
	"os"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/cli"
)

// holderNameTimeout is short, because the name only decides whether a message is printed.
const holderNameTimeout = 3 * time.Second

// host is what exec knows about where it runs.
type host struct {
	zone     *time.Location
	name     string               // as the holder of a lock; empty if only the sidecar knows it
	bootTime func() clock.Instant // decides whether --at-most-once may start the command

	stderrIsTerminal bool
	stderrIsRead     bool // see [cli.StderrIsRead]
}

func thisHost() host {
	return host{zone: time.Local, bootTime: clock.BootTime, stderrIsTerminal: cli.IsTerminal(os.Stderr), stderrIsRead: cli.StderrIsRead()}
}

// holderName returns the name under which this host holds locks, or "" if it is unknown.
func (x *execution) holderName() string {
	if x.host.name != "" {
		return x.host.name
	}

	ctx, cancel := x.Sidecar.WithTimeout(context.Background(), holderNameTimeout)
	defer cancel()

	var status struct{ Holder string }
	_, _ = x.Sidecar.Call(ctx, http.MethodGet, "/", url.Values{"limit": {"0"}}, &status) // a failure leaves it empty
	return status.Holder
}
