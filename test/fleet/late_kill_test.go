package fleet

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/renewer"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/stores"
)

const (
	// lateKillMaxHold gives a margin of 5 s, most of which is left for a busy machine.
	lateKillMaxHold = time.Minute

	// lateKillTTL exceeds max_hold, so that no renewal moves the end of the validity.
	lateKillTTL = lateKillMaxHold + time.Second

	// killDelay is how long after the end of the validity SIGKILL is sent. A waiter that polls,
	// as behind PgBouncer, must have time to find an early release.
	killDelay = 2 * time.Second
)

// lateKill is an exec that lacks CPU time when its lock reaches max_hold.
type lateKill struct {
	binary   string
	settings []string
	flags    []string
}

func TestLateSIGKILLPrecedesTheNextHolder(t *testing.T) {
	current := sidecartest.Binary(t)
	previous, err := sidecartest.LatestRelease().Build()
	check(t, err)

	stores.Run(t, nil, func(t *testing.T, kind *stores.Kind) {
		t.Parallel()
		settings := kind.Start(t).Settings()
		holder := []string{"URL=" + sidecartest.Serve(t, current, settings...).AwaitReady().URL}
		rival := sidecartest.Serve(t, current, settings...).AwaitReady()

		cases := map[string]lateKill{
			"exclusive":        {current, holder, nil},
			"run":              {current, holder, []string{"--id=1"}},
			"direct":           {current, settings, []string{"--direct"}},
			"previous-release": {previous, holder, nil},
		}
		if kind.Semaphores {
			cases["permit"] = lateKill{current, holder, []string{"--limit=2"}}
			cases["shared"] = lateKill{current, holder, []string{"--shared"}}
		}

		// The cases only wait, so -parallel need not limit them.
		var running sync.WaitGroup
		for key, c := range cases {
			running.Go(func() { t.Run(key, func(t *testing.T) { c.run(t, key, rival) }) })
		}
		running.Wait()
	})
}

func (c lateKill) run(t *testing.T, key string, rival *sidecartest.Process) {
	log := filepath.Join(t.TempDir(), "log")

	// The command copies its input to the log, so it needs no CPU time until the test writes.
	const script = `trap '' TERM; echo "parent $PPID"; exec cat >>"$0"`
	terms := []string{"exec", "--ttl", lateKillTTL.String(), "--max-hold", lateKillMaxHold.String()}
	cmd := sidecartest.Command(t, c.binary, c.settings, slices.Concat(terms, c.flags, []string{key, "--", "sh", "-c", script, log})...)
	input, err := cmd.StdinPipe()
	check(t, err)
	first := sidecartest.Launch(t, cmd)

	// The command's parent is the process that sends SIGKILL.
	var pid int
	_, err = fmt.Sscanf(first.Await("parent "), "parent %d", &pid)
	check(t, err)
	validUntil := time.Now().Add(lateKillMaxHold - renewer.Margin(lateKillMaxHold)) // at the latest
	supervisor, err := os.FindProcess(pid)
	check(t, err)
	check(t, supervisor.Signal(syscall.SIGSTOP))
	resume := func() { _ = supervisor.Signal(syscall.SIGCONT) }
	defer resume()

	next := sidecartest.Launch(t, sidecartest.Command(t, sidecartest.Binary(t), []string{"URL=" + rival.URL},
		"exec", key, "--", "sh", "-c", `echo next >>"$0"`, log))

	time.Sleep(time.Until(validUntil))
	time.AfterFunc(killDelay, resume)
	eventually(t, "the first command is killed", func() bool {
		_, err := fmt.Fprintln(input, "first")
		return err != nil
	})
	first.WantExit(76, "SIGKILL")
	next.WantExit(0)

	written, err := os.ReadFile(log)
	check(t, err)
	lines := strings.Fields(string(written))
	if !slices.Contains(lines, "first") {
		t.Errorf("writes = %q, want some of the first command after its validity", lines)
	}
	if !strings.HasSuffix(string(written), "next\n") {
		t.Errorf("writes = %q, want none after the next holder's", lines)
	}
}
