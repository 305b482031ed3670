package child

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
)

// Run needs a process of its own, so each test starts the test binary again as
// the holder.

const taskVariable = "CHILD_TEST_TASK"

// waitNotice is the message for a call of Config.OnBackgroundWait.
const waitNotice = "waiting"

func TestMain(m *testing.M) {
	RunSupervisor()
	if os.Args[len(os.Args)-1] == signalPrinterArgument {
		printSignals()
	}
	if task := os.Getenv(taskVariable); task != "" {
		os.Exit(holderMain(task))
	}

	// In the background or under nohup these signals are ignored. Catch them, so
	// that child processes do not inherit that.
	for _, sig := range []os.Signal{syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT} {
		if signal.Ignored(sig) {
			signal.Notify(make(chan os.Signal, 1), sig)
		}
	}

	os.Exit(m.Run())
}

// task configures a holder process.
type task struct {
	Run      []string
	ValidFor time.Duration // 0: an hour
	Policy                 // KillAfter defaults to a second

	wrap  []string // command that wraps the holder
	stdin *os.File
	shell *console // if set, the holder runs as a job of an interactive shell
}

// outcome is one line of a holder's output: a message or the final result.
type outcome struct {
	Message string
	Result  Result
	Error   string
	Code    int // of a StartError
}

// holderMain is the holder's main function. It reads lease updates from file
// descriptor 3, writes outcomes to 4, and uses 5 as the lock.
func holderMain(text string) int {
	signals := CatchSignals()
	var x task
	if json.Unmarshal([]byte(text), &x) != nil || os.Unsetenv(taskVariable) != nil {
		return 99
	}

	reports := json.NewEncoder(os.NewFile(4, "reports"))
	syscall.CloseOnExec(3)
	syscall.CloseOnExec(4)

	updates := make(chan LeaseUpdate)
	go func() {
		defer close(updates)
		updates <- LeaseUpdate{ValidUntil: clock.BootTime().Add(x.ValidFor), Reason: "overdue"}
		for update := range decodeStream[LeaseUpdate](os.NewFile(3, "updates")) {
			updates <- update
		}
	}()

	path, err := Find(x.Run[0])
	var r outcome
	if err == nil {
		r.Result, err = Run(Config{
			Path: path, Args: x.Run, Policy: x.Policy, LockFDs: []int{5}, Updates: updates, Signals: signals,
			Logf:             func(format string, args ...any) { _ = reports.Encode(outcome{Message: fmt.Sprintf(format, args...)}) },
			OnBackgroundWait: func() { _ = reports.Encode(outcome{Message: waitNotice}) },
		})
	}
	if err != nil {
		r.Error = err.Error()
		if start, ok := errors.AsType[*StartError](err); ok {
			r.Code = start.Code
		}
	}

	_ = reports.Encode(r)
	return r.Result.Code
}

// holder is a running holder process.
type holder struct {
	*exec.Cmd
	t       *testing.T
	updates *os.File
	reports *pipe
	out     *pipe // the command's stdout
	lock    *pipe // reaches EOF when the lock is released
}

func sh(script string) task { return task{Run: []string{"sh", "-c", script}} }

func (x task) start(t *testing.T) *holder {
	t.Helper()
	if x.ValidFor == 0 {
		x.ValidFor = time.Hour
	}
	if x.KillAfter == 0 {
		x.KillAfter = time.Second
	}

	text, err := json.Marshal(x)
	self, selfErr := os.Executable()
	if err != nil || selfErr != nil {
		t.Fatal(err, selfErr)
	}

	args := append(x.wrap, self)
	if x.shell != nil {
		args = []string{"bash", "--norc", "--noprofile", "-i"}
	}

	s := &holder{Cmd: exec.Command(args[0], args[1:]...), t: t, reports: newPipe(t), out: newPipe(t), lock: newPipe(t)}
	updates := newPipe(t)
	s.updates = updates.write
	s.Env = append(os.Environ(), taskVariable+"="+string(text), "SELF="+self, "PS1=prompt: ", "GORACE=atexit_sleep_ms=0")
	s.ExtraFiles = []*os.File{updates.read, s.reports.write, s.lock.write}
	s.Stdout = s.out.write
	s.Stderr = os.Stderr
	if x.stdin != nil {
		s.Stdin = x.stdin
	}
	if x.shell != nil {
		s.Stdin = x.shell.tty
		s.Stdout = x.shell.tty
		s.Stderr = x.shell.tty
		s.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	}

	if err := s.Start(); err != nil {
		t.Fatal(err)
	}

	for _, f := range []*os.File{updates.read, s.reports.write, s.lock.write, s.out.write} {
		f.Close()
	}

	t.Cleanup(func() {
		_ = s.Process.Kill()
		_ = s.Wait()
	})
	return s
}

func (s *holder) send(n LeaseUpdate) {
	s.t.Helper()
	if err := json.NewEncoder(s.updates).Encode(n); err != nil {
		s.t.Fatal(err)
	}
}

func (s *holder) signal(sig syscall.Signal) { kill(s.t, s.Process.Pid, sig) }

// supervisor returns the PID of the supervisor.
func (s *holder) supervisor() int {
	s.t.Helper()
	for _, p := range listProcesses() {
		commandLine, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", p.pid))
		if p.parent == s.Process.Pid && strings.HasPrefix(string(commandLine), supervisorName) {
			return p.pid
		}
	}
	s.t.Fatal("the holder has no supervisor")
	return 0
}

// result waits for the final outcome and also returns all messages before it.
func (s *holder) result() (r outcome, messages string) {
	s.t.Helper()
	for {
		r = outcome{}
		if err := json.Unmarshal([]byte(s.reports.next()), &r); err != nil {
			s.t.Fatal(err)
		}
		if r.Message == "" {
			return r, messages
		}
		messages += r.Message + "\n"
	}
}

// awaitMessage checks the next message.
func (s *holder) awaitMessage(want string) {
	s.t.Helper()
	if got := s.reports.next(); !strings.Contains(got, want) {
		s.t.Fatalf("message = %s, want it to contain %q", got, want)
	}
}

func (s *holder) want(want Result) {
	s.t.Helper()
	if r, messages := s.result(); r.Error != "" || r.Result != want {
		s.t.Fatalf("result = %+v, error %q, want %+v; messages:\n%s", r.Result, r.Error, want, messages)
	}
}

// pipe reads lines from other processes.
type pipe struct {
	t           *testing.T
	read, write *os.File
	lines       *bufio.Reader
}

func newPipe(t *testing.T) *pipe {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { r.Close(); w.Close() })
	return &pipe{t, r, w, bufio.NewReader(r)}
}

const testTimeout = 20 * time.Second

// next returns the next line, or "" at EOF.
func (p *pipe) next() string {
	p.t.Helper()
	_ = p.read.SetReadDeadline(time.Now().Add(testTimeout))
	line, err := p.lines.ReadString('\n')
	if errors.Is(err, os.ErrDeadlineExceeded) {
		p.t.Fatalf("no line within %v", testTimeout)
	}
	return strings.TrimSuffix(line, "\n")
}

// pids reads n PIDs. The processes are killed when the test ends.
func (p *pipe) pids(n int) (pids []int) {
	p.t.Helper()
	for len(pids) < n {
		pid := atoi(p.t, p.next())
		pids = append(pids, pid)
		p.t.Cleanup(func() {
			if alive(pid) {
				_ = syscall.Kill(pid, syscall.SIGKILL)
			}
		})
	}
	return pids
}

func atoi(t *testing.T, text string) int {
	t.Helper()
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func kill(t *testing.T, pid int, sig syscall.Signal) {
	t.Helper()
	if err := syscall.Kill(pid, sig); err != nil {
		t.Fatalf("%v to process %d: %v", sig, pid, err)
	}
}

// alive reports whether the process exists and is not a zombie.
func alive(pid int) bool {
	state := status(pid, "State")
	return state != "" && !strings.ContainsAny(state[:1], "ZX")
}

// status returns a line of /proc/PID/status.
func status(pid int, name string) string {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, after, _ := strings.Cut(string(text), name+":\t")
	value, _, _ := strings.Cut(after, "\n")
	return value
}

func stopped(pid int) bool { return strings.HasPrefix(status(pid, "State"), "T") }
