package main

import (
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// startDaemon is a script that prints the PID of a daemon, once that has the name sleep.
const startDaemon = `setsid sleep 1000 >/dev/null 2>&1 &
	until grep -qx sleep /proc/$!/comm; do sleep 0.01; done
	echo $!`

// wantDaemon checks that the daemon of startDaemon has outlived exec, and kills it.
func wantDaemon(t *testing.T, p *sidecartest.Process) (pid string) {
	t.Helper()
	pid = strings.TrimSpace(p.Stdout.String())
	number, err := strconv.Atoi(pid)
	if err != nil {
		t.Fatal(err)
	}
	verify.NoError(t, syscall.Kill(number, syscall.SIGKILL))
	return pid
}

func TestDaemonIsReportedWithoutARunID(t *testing.T) {
	t.Parallel()
	withAndWithoutSidecar(t, func(t *testing.T, execFor func(string) commander) {
		c := execFor(redistest.Start(t).Addr())
		for flag, code := range map[string]int{"--wait=1m": 0, "--signal-command-only": 0, "--signal-command-only=false": 0, "--nonblock": 3} {
			p := c.start(flag, "k", "--", "sh", "-c", startDaemon+"; exit "+strconv.Itoa(code)).WantExit(code)
			pid := wantDaemon(t, p)

			verify.Equal(t, flag+": lines on stderr", strings.Count(p.Stderr.String(), "\n"), 1)
			for _, words := range []string{`"sleep" (PID ` + pid + ")", "without the lock", "foreground"} {
				verify.Contains(t, flag+": stderr", p.Stderr.String(), words)
			}
		}
		c.want(0, "--nonblock k -- true")
	})
}

func TestDaemonIsNotReportedWithARunIDOrWithQuiet(t *testing.T) {
	t.Parallel()
	c, _ := throughSidecar(t, redistest.Start(t).Addr())

	for _, flags := range []string{"--id=1", "--id=2 --signal-command-only", "--quiet"} {
		p := c.start(append(strings.Fields(flags), "k", "--", "sh", "-c", startDaemon)...).WantExit(0)
		wantDaemon(t, p)

		if got := p.Stderr.String(); got != "" {
			t.Errorf("with the flags %q, stderr = %q, want nothing about the daemon", flags, got)
		}
	}
}
