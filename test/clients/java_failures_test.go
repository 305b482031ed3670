package clients

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// threadFailure is the JVM's own warning, which shows that the limit has had an effect.
const threadFailure = "Failed to start thread"

// failingJVM is a running FailingJvm.java.
type failingJVM struct {
	*sidecartest.Process
	t     *testing.T
	pid   int
	stdin io.Closer
}

// withoutRoot lets a command run as a user to whom the limit on threads applies.
func withoutRoot(command ...string) []string {
	if os.Getuid() != 0 {
		return command
	}
	return append([]string{"setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"}, command...)
}

func (j failingJVM) prlimit(args ...string) string {
	command := withoutRoot(append([]string{"prlimit", fmt.Sprint("--pid=", j.pid)}, args...)...)
	output, err := exec.Command(command[0], command[1:]...).CombinedOutput()
	if err != nil {
		j.t.Fatalf("%q: %v\n%s", command, err, output)
	}
	return strings.TrimSpace(string(output))
}

func (j failingJVM) denyThreads() (restore func()) {
	limit := j.prlimit("--nproc", "--noheadings", "--output=SOFT")
	j.prlimit("--nproc=1:")
	return func() { j.prlimit("--nproc=" + limit + ":") }
}

// shareFile copies a file to a place where every user can read it.
func shareFile(t *testing.T, path string) string {
	dir, err := os.MkdirTemp("/tmp", "locksidecar") // TMPDIR can be private
	verify.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	data, err := os.ReadFile(path)
	verify.NoError(t, err)

	shared := filepath.Join(dir, filepath.Base(path))
	verify.NoError(t, os.WriteFile(shared, data, 0o600))
	verify.NoError(t, os.Chmod(shared, 0o644))
	verify.NoError(t, os.Chmod(dir, 0o755))
	return shared
}

func startSidecarWithDueTick(t *testing.T) sidecar {
	s := startSidecar(t)
	s.Must(http.StatusNoContent, "POST", "/last-success/k?fencing_token=1&id=2020-01-01T00:00:00Z", "")
	return s
}

// The command line java ends with the path of the drivers' JAR file.
func testFailuresOfTheJVM(t *testing.T, java []string) {
	jar := shareFile(t, java[len(java)-1])
	launch := func(t *testing.T, s sidecar, call, failure string) failingJVM {
		command := withoutRoot(slices.Concat(java[:len(java)-1], []string{jar, "-XX:-UsePerfData", "FailingJvm", call, failure})...)
		cmd := sidecartest.Command(t, command[0], []string{"URL=" + s.URL}, command[1:]...)
		cmd.Dir = filepath.Dir(jar)
		stdin, err := cmd.StdinPipe()
		verify.NoError(t, err)
		process := sidecartest.Launch(t, cmd)
		return failingJVM{process, t, cmd.Process.Pid, stdin}
	}

	kill := func(s sidecar, _ failingJVM) { s.Kill() }
	freeze := func(s sidecar, _ failingJVM) { s.Signal(syscall.SIGSTOP) } // only the client's timer notices this
	revoke := func(s sidecar, _ failingJVM) { s.revoke("k") }
	end := func(s sidecar, j failingJVM) {
		j.stdin.Close()
		s.awaitFree("k")
	}
	for name, tt := range map[string]struct {
		call, failure string
		event         func(sidecar, failingJVM)
		want          []string
	}{
		"leader_is_told":      {"lead", "threads", kill, []string{threadFailure, "told", "work interrupted"}},
		"leader_times_out":    {"lead", "threads", freeze, []string{threadFailure, "told", "work interrupted"}},
		"run_times_out":       {"schedule", "threads", freeze, []string{threadFailure, "told", "work interrupted"}},
		"leader_releases":     {"lead", "threads", end, []string{threadFailure, "told", "returned"}},
		"success_is_recorded": {"once", "threads", end, []string{threadFailure, "returned"}},
		"logger_throws":       {"schedule", "logger", revoke, []string{"told", "has lost its lock", "run 2"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSidecarWithDueTick(t)
			j := launch(t, s, tt.call, tt.failure)
			j.Await("run 1")
			if tt.failure == "threads" {
				j.denyThreads()
			}
			tt.event(s, j)
			for _, text := range tt.want {
				j.Await(text)
			}
		})
	}

	t.Run("schedule_continues", func(t *testing.T) {
		t.Parallel()
		s := startSidecarWithDueTick(t)
		s.Signal(syscall.SIGSTOP) // no tick starts, so the client has no idle thread to reuse
		j := launch(t, s, "schedule", "threads")
		j.Await("scheduled")
		restore := j.denyThreads()
		s.Signal(syscall.SIGCONT)

		// The JVM warns of any thread, so only the schedule's message shows that it has met the limit.
		j.Await("keeps retrying")
		failures := func() int { return strings.Count(j.Stdout.String(), threadFailure) }
		earlier := failures()
		verify.Eventually(t, "three more threads have failed", func() bool { return failures() >= earlier+3 })

		restore()
		j.Await("run 1")
		verify.Equal(t, "errors in the log", strings.Count(j.Stderr.String(), "keeps retrying"), 1)
	})
}
