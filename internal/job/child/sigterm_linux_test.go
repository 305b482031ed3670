package child

import (
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

const signalPrinterArgument = "print-signals"

// printSignals prints its PID, and then the name of each signal, until it is killed.
func printSignals() {
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGCONT, syscall.SIGWINCH)
	fmt.Println(os.Getpid())
	for sig := range signals {
		fmt.Println(unix.SignalName(sig.(syscall.Signal)))
	}
}

// shellJob is a shell whose child prints its signals.
type shellJob struct {
	*holder
	child int
	stdin *os.File
}

// ignoreSignals makes the shell exit only when the test says so. The kernel then cannot merge a
// signal that this exit causes with the forwarded one.
const ignoreSignals = `trap "" TERM INT;`

// startShellJob puts prefix before the child's command line.
func startShellJob(t *testing.T, prefix string, policy Policy) shellJob {
	t.Helper()
	in := newPipe(t)
	x := sh(fmt.Sprintf(`%s "$SELF" %s & read line; exit 7`, prefix, signalPrinterArgument))
	x.stdin = in.read
	x.Policy = policy
	s := x.start(t)
	return shellJob{s, s.out.pids(1)[0], in.write}
}

func (j shellJob) exitShell() { j.stdin.Close() }

// forward sends a signal to the holder, and waits until the child has received it.
func (j shellJob) forward(sig syscall.Signal) {
	j.t.Helper()
	j.signal(sig)
	verify.Equal(j.t, "the forwarded signal", j.out.next(), unix.SignalName(sig))
}

// wantSIGTERMs counts the child's SIGTERMs at the start of a stop, which the supervisor follows with
// SIGCONT. Two threads can handle those signals in either order, so SIGWINCH ends the count.
func (j shellJob) wantSIGTERMs(want int) {
	j.t.Helper()
	got := 0
	for done := false; !done || got < want; {
		switch line := j.out.next(); line {
		case "SIGTERM":
			got++
		case "SIGCONT":
			kill(j.t, j.child, syscall.SIGWINCH)
		case "SIGWINCH":
			done = true
		default:
			j.t.Fatalf("the child printed %q, want the signals of a stop", line)
		}
	}
	verify.Equal(j.t, "SIGTERMs from the stop", got, want)
}

// finish ends the child, and checks the result and the number of messages that report a SIGTERM.
func (j shellJob) finish(want Result, reported int) {
	j.t.Helper()
	kill(j.t, j.child, syscall.SIGKILL)
	if r, messages := j.result(); r.Result != want || strings.Count(messages, "sending SIGTERM") != reported {
		j.t.Errorf("result = %+v, messages = %q, want %+v and %d reports of SIGTERM", r, messages, want, reported)
	}
}

var (
	longWaits  = Policy{KillAfter: 10 * time.Minute, BackgroundWait: time.Hour}
	terminated = Result{Code: 7, Signal: syscall.SIGTERM, BackgroundStopped: true}
)

func TestCommandsExitDoesNotRepeatForwardedSIGTERM(t *testing.T) {
	t.Parallel()
	j := startShellJob(t, ignoreSignals, longWaits)
	j.forward(syscall.SIGTERM)
	j.exitShell()
	j.wantSIGTERMs(0)
	j.finish(terminated, 0)
}

func TestCleanupEndsWithSIGKILL(t *testing.T) {
	t.Parallel()
	const killAfter = 300 * ms
	j := startShellJob(t, ignoreSignals, Policy{KillAfter: killAfter, BackgroundWait: time.Hour})
	j.forward(syscall.SIGTERM)

	start := time.Now()
	j.exitShell()
	j.want(terminated)
	wantDead(t, j.child)
	if got := time.Since(start); got < killAfter {
		t.Errorf("the child was killed after %v, want at least %v", got, killAfter)
	}
}

func TestEndOfLockRepeatsForwardedSIGTERM(t *testing.T) {
	t.Parallel()
	for _, update := range []LeaseUpdate{{Reason: "taken"}, {ValidUntil: clock.BootTime().Add(longWaits.KillAfter), Reason: "not renewed"}} {
		j := startShellJob(t, ignoreSignals, longWaits)
		j.forward(syscall.SIGTERM)
		j.send(update)
		j.wantSIGTERMs(1)
		j.exitShell()
		j.finish(Result{Code: 7, Signal: syscall.SIGTERM, StopReason: update.Reason}, 1)
	}
}

func TestLossDuringCleanupRepeatsForwardedSIGTERM(t *testing.T) {
	t.Parallel()
	j := startShellJob(t, ignoreSignals, longWaits)
	j.forward(syscall.SIGTERM)
	j.exitShell()
	j.wantSIGTERMs(0)

	j.send(LeaseUpdate{Reason: "taken"})
	j.updates.Close() // the stream ends after a loss
	verify.Equal(t, "the signal after the loss", j.out.next(), "SIGTERM")
	j.finish(terminated, 1)
}

// The sidecar of an init container stops together with it, and leaves the lock in the store.
func TestCleanupContinuesWhileLostLockIsReserved(t *testing.T) {
	t.Parallel()
	j := startShellJob(t, ignoreSignals, longWaits)
	j.forward(syscall.SIGTERM)
	j.exitShell()
	j.wantSIGTERMs(0)

	j.send(LeaseUpdate{Reason: "shutdown", Reserved: true})
	j.send(LeaseUpdate{ValidUntil: clock.BootTime().Add(time.Second), Reason: "shutdown"})
	j.updates.Close()
	j.want(terminated)
	verify.Equal(t, "the signal before SIGKILL", j.out.next(), "")
}

func TestProcessWithoutForwardedSIGTERMGetsOne(t *testing.T) {
	t.Parallel()
	commandOnly, noBackgroundWait := longWaits, longWaits
	commandOnly.SignalCommandOnly = true
	noBackgroundWait.BackgroundWait = 0

	terminate := func(j shellJob) { j.signal(syscall.SIGTERM) }
	interrupt := func(j shellJob) {
		j.forward(syscall.SIGINT)
		j.exitShell()
	}

	for name, tt := range map[string]struct {
		prefix string
		policy Policy
		end    func(shellJob)
		code   int
		signal syscall.Signal
	}{
		"outside the group":   {"setsid", longWaits, terminate, 143, syscall.SIGTERM},
		"signal-command-only": {"", commandOnly, terminate, 143, syscall.SIGTERM},
		"SIGINT":              {ignoreSignals, longWaits, interrupt, 7, syscall.SIGINT},
		"background-wait":     {"", noBackgroundWait, shellJob.exitShell, 7, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := startShellJob(t, tt.prefix, tt.policy)
			tt.end(j)
			j.wantSIGTERMs(1)
			j.finish(Result{Code: tt.code, Signal: tt.signal, BackgroundStopped: true}, 0)
		})
	}
}
