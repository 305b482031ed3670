package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// In these tests, a pause of exec makes the time of its release misleading.

func TestSidecarCountsNoLossForTheLateReleaseOfAFinishedCommand(t *testing.T) {
	t.Parallel()
	for _, flags := range []string{"", "--id=1"} {
		t.Run(flags, func(t *testing.T) {
			t.Parallel()
			c, sidecar := throughSidecar(t, redistest.Start(t).Addr())
			finish := filepath.Join(t.TempDir(), "finish")
			const script = `echo began; until [ -e "$0" ]; do sleep 0.01; done`
			p := c.start(append(strings.Fields(flags+" --kill-after 10s --max-hold 16s k -- sh -c"), script, finish)...)
			p.Await("began")

			p.Signal(syscall.SIGSTOP)
			verify.NoError(t, os.WriteFile(finish, nil, 0o600))
			verify.Eventually(t, "the time at which exec would stop the command", func() bool {
				var lock api.Grant
				verify.NoError(t, json.Unmarshal([]byte(sidecar.Must(http.StatusOK, http.MethodGet, "/locks/k", "")), &lock))
				return lock.ValidForMS < 10_000
			})
			p.Signal(syscall.SIGCONT)

			p.WantExit(0)
			verify.Equal(t, "losses", sidecar.Metric(`locksidecar_locks_lost_total{cause="max_hold"}`), 0)
		})
	}
}

// By the time of the release, the sidecar has made the last renewal before the max_hold.
func TestSidecarCountsALossIfExecMissedARenewal(t *testing.T) {
	t.Parallel()
	for _, flags := range []string{"", "--id=1"} {
		t.Run(flags, func(t *testing.T) {
			t.Parallel()
			c, sidecar := throughSidecar(t, redistest.Start(t).Addr())
			p := c.start(append(strings.Fields(flags+" --ttl 3s k -- sh -c"), `echo "began $$"; exec sleep 1000`)...)
			var pid int
			_, err := fmt.Sscanf(p.Await("began"), "began %d", &pid)
			verify.NoError(t, err)

			p.Signal(syscall.SIGSTOP)
			verify.Eventually(t, "the command is stopped", func() bool { return syscall.Kill(pid, 0) != nil })
			sidecar.cli().want(0, "extend k --ttl 2m --max-hold 1m")
			p.Signal(syscall.SIGCONT)

			p.WantExit(exitLost, "not renewed")
			verify.Equal(t, "expiries", sidecar.Metric(`locksidecar_locks_lost_total{cause="expired"}`), 1)
			verify.Equal(t, "losses by max_hold", sidecar.Metric(`locksidecar_locks_lost_total{cause="max_hold"}`), 0)
		})
	}
}
