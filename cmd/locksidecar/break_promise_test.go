package main

import (
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
)

func TestBreakSaysWhichWorkStopsInTime(t *testing.T) {
	t.Parallel()
	const caution = "Only exec stops its command"
	r := redistest.Start(t)
	p := startOnRedis(t, r)
	c := p.cli("REDIS_ADDRS=" + r.Addr())
	p.want(201, "held", "POST k?ttl=1h")

	c.want(0, "break --help", caution)
	c.want(0, "status k", "only exec stops its work in time")
	c.want(exitNotAcquired, "status --direct k", "only exec stops its work in time")
	c.want(exitUsage, "break k", caution) // before the question, which has no answer
	c.want(0, "break k --yes", caution)

	for _, owner := range []string{"a", "b"} {
		p.want(201, "held", "POST permits?limit=2&owner="+owner)
	}
	c.want(0, "break permits --all --yes", caution)

	// Nobody works under a minimum hold, or after the user has confirmed the holder's exit.
	// A program that reads JSON may have merged the two streams.
	p.want(201, "held", "POST other?ttl=1h")
	c.want(0, "exec --min-hold 1h paused -- true")
	for _, line := range []string{"break k --dead --yes", "break paused --yes", "break other --yes -o json"} {
		if got := c.want(0, line).Stderr.String(); strings.Contains(got, caution) {
			t.Errorf("stderr of %s = %q, want no caution", line, got)
		}
	}
}
