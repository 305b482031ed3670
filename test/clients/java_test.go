package clients

import (
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

// TestJavaSpecifics covers what the driver protocol cannot express.
func TestJavaSpecifics(t *testing.T) {
	t.Parallel()
	command := prepareJava(t, filepath.Join(sidecartest.Root, "test/clients/drivers/java/Specifics.java"))
	java := func(t *testing.T, s sidecar, mainClassAndArgs ...string) *exec.Cmd {
		options := command[1 : len(command)-1]
		return sidecartest.Command(t, command[0], []string{"URL=" + s.URL}, slices.Concat(options, mainClassAndArgs)...)
	}

	t.Run("in_one_process", func(t *testing.T) {
		t.Parallel()
		runSuite(t, java(t, startSidecar(t), "Specifics")).WantExit(0)
	})

	t.Run("prompt_grants", func(t *testing.T) {
		t.Parallel()
		runSuite(t, java(t, startSidecar(t), "Specifics", "prompt")).WantExit(0)
	})

	// At a breakpoint, the client's timer runs out although the sidecar renews the lock.
	t.Run("close_after_missed_renewals", func(t *testing.T) {
		t.Parallel()
		s := startSidecar(t)
		d := startDriver(t, slices.Concat(command[:len(command)-1], []string{"Driver"}), "LOCKSIDECAR_URL="+s.proxy(dropRenewals))
		revoked := d.hold("key=revoked", "ttl_ms=6000", "unwatched=true")
		watched := d.hold("key=watched", "ttl_ms=6000")
		kept := d.hold("key=kept", "ttl_ms=6000", "unwatched=true")
		s.awaitGrant("kept", kept.token, "the first validity has ended", func(g grant) bool { return g.HeldForMS > 6000 })

		kept.leave()
		s.wantFree("kept")
		watched.send("leave").wantAfterLoss("error", "kind=lost")
		s.revoke("revoked")
		revoked.send("leave").want("error", "kind=lost")
	})

	t.Run("closing_and_interrupting_schedules", func(t *testing.T) {
		t.Parallel()
		runSuite(t, java(t, startSidecar(t), "Schedules")).WantExit(7) // the last test exits from its work
	})

	t.Run("ways_to_stop", func(t *testing.T) {
		t.Parallel()
		runSuite(t, java(t, startSidecar(t), "Stopping")).WantExit(0)
	})

	for _, mode := range []string{"endless", "interrupted", "exit", "exit_async"} {
		t.Run("callback_after_loss/"+mode, func(t *testing.T) {
			t.Parallel()
			runSuite(t, java(t, startSidecar(t), "BlockedCallback", mode)).WantExit(0, "passed")
		})
	}

	t.Run("failures_of_the_jvm", func(t *testing.T) {
		t.Parallel()
		testFailuresOfTheJVM(t, command[:len(command)-1])
	})

	t.Run("exit_from_lost_during_shutdown", func(t *testing.T) {
		t.Parallel()
		s := startSidecar(t)
		leader := sidecartest.Launch(t, java(t, s, "ExitingLeader"))
		leader.Await("leading")

		leader.Signal(syscall.SIGTERM)
		leader.WantExit(128 + int(syscall.SIGTERM))
		s.wantFree("leader")
	})
}
