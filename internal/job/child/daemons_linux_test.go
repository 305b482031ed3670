package child

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// reportingDaemons returns a task that allows daemons and reports them.
func reportingDaemons(script string) task {
	x := sh(script)
	x.AllowDaemons = true
	x.ReportDaemons = true
	return x
}

// The first daemon can be a harmless one, which must not hide the others.
func TestOneLineNamesEveryDaemonButNotItsWorkers(t *testing.T) {
	t.Parallel()

	// A process can have any name, which must not break the line or the parser of /proc.
	const name = "a) b\n(c"
	program := filepath.Join(t.TempDir(), name)
	verify.NoError(t, os.Symlink("/bin/sh", program))

	in := newPipe(t)
	x := reportingDaemons(`for shell in sh "$0"; do setsid "$shell" -c 'sleep 1000 & printf "%s\n" $$ $!; wait' & done; read line; exit 3`)
	x.Run = append(x.Run, program)
	x.stdin = in.read
	s := x.start(t)
	pids := s.out.pids(4)
	daemons := []int{pids[0], pids[2]}
	if status(daemons[0], "Name") != "sh" {
		daemons = []int{pids[2], pids[0]}
	}

	in.write.Close()
	r, messages := s.result()
	verify.Equal(t, "result", r.Result, Result{Code: 3})
	verify.Equal(t, "lines", strings.Count(messages, "\n"), 1)
	verify.Equal(t, "named processes", strings.Count(messages, "PID"), 2)
	verify.Contains(t, "the message", messages, fmt.Sprintf(`"sh" (PID %d)`, daemons[0]))
	verify.Contains(t, "the message", messages, fmt.Sprintf("%q (PID %d)", name, daemons[1]))
}

// BusyBox's timeout leaves a daemon of that name, which has no child. GNU's runs the work as its child.
func TestTimeoutIsReportedOnlyIfItRunsSomething(t *testing.T) {
	t.Parallel()
	program := filepath.Join(t.TempDir(), "timeout")
	verify.NoError(t, os.Symlink("/bin/sh", program))

	for script, want := range map[string]int{`echo $$; kill -STOP $$`: 0, `sleep 1000 & printf "%s\n" $$ $!; wait`: 1} {
		in := newPipe(t)
		x := reportingDaemons(`setsid "$0" -c "$1" & read line`)
		x.Run = append(x.Run, program, script)
		x.stdin = in.read
		s := x.start(t)
		s.out.pids(1 + want)

		in.write.Close()
		_, messages := s.result()
		verify.Equal(t, "messages about "+script, strings.Count(messages, "daemon"), want)
	}
}

func TestDaemonIsNotReportedIfNoneRemains(t *testing.T) {
	t.Parallel()
	const withDaemon = `setsid sh -c '` + sleeper + `' & read line`

	for name, tt := range map[string]struct {
		script string
		end    func(s *holder, stdin *os.File)
	}{
		"no other process":     {`echo $$`, func(*holder, *os.File) {}},
		"it has exited":        {`setsid -w sh -c 'echo $$'`, func(*holder, *os.File) {}},
		"a background process": {`sh -c '` + sleeper + `' & read line`, func(_ *holder, stdin *os.File) { stdin.Close() }},
		"SIGTERM":              {withDaemon, func(s *holder, _ *os.File) { s.signal(syscall.SIGTERM) }},
		"lock lost":            {withDaemon, func(s *holder, _ *os.File) { s.send(LeaseUpdate{Reason: "taken"}) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			in := newPipe(t)
			x := reportingDaemons(tt.script)
			x.stdin = in.read
			s := x.start(t)
			pid := s.out.pids(1)[0]

			tt.end(s, in.write)
			if _, messages := s.result(); strings.Contains(messages, "daemon") {
				t.Errorf("messages = %q, want none about a daemon", messages)
			}
			wantDead(t, pid)
		})
	}
}
