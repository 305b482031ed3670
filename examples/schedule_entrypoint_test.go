package examples

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func scheduleSeveralCommands(t *testing.T, r *reader) {
	entrypoint := r.next("sh")

	t.Run("shutdown", func(t *testing.T) {
		t.Parallel()
		container, reports := startEntrypoint(t, strings.Replace(entrypoint, "@every 5m", "@every 1s", 1))
		reports.nextTick(t)
		container.Await("cleaning")

		// A container runtime signals only the entrypoint.
		container.Signal(syscall.SIGTERM)
		container.Await("the report got SIGTERM")
		container.Signal(syscall.SIGTERM)
		close(reports.answer)
		container.WantExit(0, "the report is complete, and the entrypoint is waiting")
	})

	for name, typo := range map[string]struct {
		right, wrong string
		exitCode     int
	}{
		"mistyped expression": {"@every", "@evrey", 64},
		"mistyped script":     {"./report.sh", "./reprot.sh", 127},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			container, reports := startEntrypoint(t, strings.Replace(entrypoint, typo.right, typo.wrong, 1))
			close(reports.answer)
			container.WantExit(typo.exitCode, typo.wrong)
		})
	}
}

// startEntrypoint supplies the scripts of both jobs. The report is due, and every cleanup fails.
func startEntrypoint(t *testing.T, entrypoint string) (*sidecartest.Process, *reports) {
	const report = `#!/bin/sh
trap 'echo the report got SIGTERM' TERM
(trap '' TERM; exec curl -fsS %s$LOCK_RUN_ID) &
until wait; do :; done
kill -0 $ENTRYPOINT_PID && echo the report is complete, and the entrypoint is waiting
`
	term, reports := newTerminal(t, sidecartest.Start(t)), startReports(t)
	term.save("report.sh", fmt.Sprintf(report, reports.url))
	term.save("cleanup.sh", "#!/bin/sh\necho cleaning\nexit 1\n")
	term.run("chmod +x report.sh cleanup.sh")
	makeTickDue(t, term.sidecar)
	return term.start("ENTRYPOINT_PID=$$ exec " + writeScript(t, "entrypoint", entrypoint)), reports
}

func TestScheduledCommand(t *testing.T) {
	code := strings.Replace(findBlock(t, "docs/guides/schedule.md", "./report.sh"), "./report.sh", `echo "working"`, 1)

	t.Run("one of two copies does long work", func(t *testing.T) {
		t.Parallel()
		s := newSnippet(t, code)
		makeReportDue(s.sidecar)
		first, finish := s.start("")
		first.Await("working")
		second, _ := s.elsewhere().start("")
		awaitWaiting(t, s.other)
		awaitLongWork(t, s.sidecar)

		finish()
		verify.Eventually(t, "the tick has succeeded", func() bool {
			return !strings.Contains(s.other.Must(200, "GET", "/last-success/nightly-report", ""), "2000-01-01")
		})
		verify.Eventually(t, "the second copy is idle", func() bool { return !strings.Contains(s.other.Must(200, "GET", "/locks", ""), "nightly-report") })
		s.wantNoWork(second, "of the second copy")
	})

	t.Run("waits for its store", func(t *testing.T) {
		t.Parallel()
		s := newSnippet(t, code)
		makeReportDue(s.sidecar)
		s.redis.Do("SAVE")
		s.waitsForStore()
	})
}
