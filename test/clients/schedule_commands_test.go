package clients

import (
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// otherCommands moves a job from a schedule to a crontab and back.
func otherCommands(t *trial) {
	binary := sidecartest.Binary(t)
	s := startWithDueTick(t)
	command := func(args ...string) *sidecartest.Process {
		return sidecartest.Launch(t, sidecartest.Command(t, binary, []string{"URL=" + s.URL}, args...))
	}
	exec := func() *sidecartest.Process {
		return command("exec", "--cron", yearly, "--max-delay=7d", job, "--", "sh", "-c", `echo "exec ran $LOCK_RUN_ID"`)
	}
	status := func() *sidecartest.Process { return command("status", job, "--cron", yearly, "--grace=1h") }
	id := runID(yearlyTick)

	// exec waits for the schedule's run, and then skips the tick.
	r := t.replica(s, yearly)
	r.wantRunOf(yearlyTick)
	status().WantExit(1)
	skipping := exec()
	s.awaitWaiters(1)
	r.send("leave")
	verify.Equal(t, "output of the skipping exec", skipping.WantExit(0).Stdout.String(), "")
	r.wantIdle()
	r.stop()
	r.wantEnd()

	status().WantExit(0, id)
	command("ls", "--done").WantExit(0, job, id)

	// After break, exec runs the tick again, and a schedule skips it.
	command("break", job, "--id", id, "--all", "--yes").WantExit(0)
	s.setLastSuccess(yearlyTick.AddDate(-1, 0, 0))
	exec().WantExit(0, "exec ran "+id)
	r = t.replica(s, yearly)
	r.wantIdle()
	r.wantSilent()
}
