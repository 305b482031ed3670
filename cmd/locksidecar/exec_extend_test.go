package main

import (
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
)

// The limit counts from the grant, so it has passed when extend sets it.
func TestExecStopsBeforeTheWaiterAfterAPassedMaxHold(t *testing.T) {
	t.Parallel()
	r := redistest.Start(t)
	j := newJournal(t)
	c, sidecar := throughSidecar(t, r.Addr())
	victim := j.start(c, stubbornWorker, "--ttl", "6s", "--kill-after", "2s")
	next := j.enqueue(t, r)

	sidecar.cli().want(exitLost, "extend k --max-hold 1ms", "lost")
	victim.WantExit(exitLost, "max_hold")
	next.WantExit(0)
	j.wantRuns(t, 2)
}

func TestExecNamesTheMaxHoldThatExtendHasSet(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ execFlags, extendFlags string }{
		"first limit":       {"--kill-after 9s", ""},
		"lower limit":       {"--kill-after 9s --max-hold 1h", ""},
		"with a longer TTL": {"--kill-after 2s --ttl 6s", "--ttl 1m"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, sidecar := throughSidecar(t, redistest.Start(t).Addr())
			p := newJournal(t).start(c, worker, strings.Fields(tt.execFlags)...)

			sidecar.cli().want(0, "extend k --max-hold 10s "+tt.extendFlags)
			p.WantExit(exitLost, "max_hold")
		})
	}
}
