package child

import (
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

// withoutProc returns a wrapper that runs the holder in a new PID namespace, so that /proc does
// not describe its processes.
func withoutProc(t *testing.T) []string {
	t.Helper()
	unshare := []string{"unshare", "--user", "--map-root-user", "--pid", "--fork", "--kill-child"}
	if _, err := exec.LookPath(unshare[0]); err != nil {
		t.Fatal("unshare is not installed: run `make test`, or `apt-get install util-linux`")
	}

	// .ci/run makes the same attempt, and lists these tests as skipped if it fails.
	if output, err := exec.Command(unshare[0], append(unshare[1:], "true")...).CombinedOutput(); err != nil {
		t.Skipf("this user may not create a PID namespace: %v: %s", err, output)
	}
	return unshare
}

func TestDaemonIsReportedWithoutProc(t *testing.T) {
	t.Parallel()
	x := reportingDaemons(`setsid -f sleep 1000`)
	x.BackgroundWait = time.Hour // until the daemon has left the command's process group
	x.wrap = withoutProc(t)

	if _, messages := x.start(t).result(); !strings.Contains(messages, "a daemon continues without the lock") {
		t.Errorf("messages = %q, want one about a daemon without a name", messages)
	}
}

func TestInterruptedRunWaitsForProcessesThatItCannotFind(t *testing.T) {
	t.Parallel()

	// timeout starts a process group, whose shell says when it has begun and then waits for EOF.
	in := newPipe(t)
	x := sh(`exec 6<&0; timeout 1000 sh -c 'echo started; read line <&6; echo finished' & wait`)
	x.wrap = withoutProc(t)
	x.stdin = in.read
	x.AllowDaemons = true
	s := x.start(t)
	s.out.next()

	s.send(LeaseUpdate{Reason: "taken"})
	s.awaitMessage("SIGTERM")
	for message := ""; !strings.Contains(message, "/proc"); {
		if message = s.reports.next(); strings.Contains(message, `"Message":""`) {
			t.Fatalf("the run ended while a process was running: %s", message)
		}
	}

	in.write.Close()
	s.want(Result{Code: signalExitCode(syscall.SIGTERM), StopReason: "taken"})
	if got := s.out.next(); got != "finished" {
		t.Errorf("output = %q, want %q", got, "finished")
	}
}
