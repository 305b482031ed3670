package child

import (
	"os"
	"os/signal"
	"strconv"
	"syscall"
)

// keyboardName is the argv[0] of the process that implements Policy.WatchKeyboard.
//
// A terminal sends the signals for Ctrl-C and Ctrl-\ only to its foreground process group. While
// that is the command's, neither the holder nor the supervisor receives them, and the command may
// handle one and exit 0. This process joins that group, and dies of those signals.
//
// It misses a key if another group has taken over the terminal, as the command of a nested exec
// does, or if the command reads the key itself in raw mode.
const keyboardName = "locksidecar-keyboard"

// exitAfterSIGQUIT is the code with which Go's runtime exits after that signal.
const exitAfterSIGQUIT = 2

// The process waits for the end of its input in init, which runs on the main thread. The kernel
// delivers a signal to that thread, so an earlier signal takes effect before the read returns.
func init() {
	if len(os.Args) != 2 || os.Args[0] != keyboardName {
		return
	}

	// A job can signal its own group, as timeout does.
	signal.Ignore(syscall.SIGHUP, syscall.SIGTERM, syscall.SIGABRT)
	acceptOnlyFromTerminal(syscall.SIGINT)
	acceptOnlyFromTerminal(syscall.SIGQUIT)

	// It joins the group only now. If the terminal suspended the group between the fork and
	// the exec of this process, the supervisor would block, and enforce no deadline.
	group, _ := strconv.Atoi(os.Args[1])
	_ = syscall.Setpgid(0, group) // fails if the command has exited

	_, _ = os.Stdin.Read(make([]byte, 1))
	os.Exit(0)
}

// keyboardWatch is the supervisor's view of that process.
type keyboardWatch struct {
	pid    int // 0 unless it is running
	input  *os.File
	signal syscall.Signal // SIGINT or SIGQUIT, if it has received one
}

func (w *keyboardWatch) start(binary string, group int) error {
	reader, writer, err := os.Pipe()
	if err != nil {
		return err
	}
	defer reader.Close()

	w.input = writer
	w.pid, err = syscall.ForkExec(binary, []string{keyboardName, strconv.Itoa(group)}, &syscall.ProcAttr{
		Files: []uintptr{reader.Fd()},
		Sys:   processAttributes(),
	})
	return err
}

// end makes the process exit, even if it is suspended, and reports whether it has been reaped.
func (w *keyboardWatch) end() bool {
	if w.pid == 0 {
		return true
	}
	w.input.Close()
	_ = syscall.Kill(w.pid, syscall.SIGCONT)
	return false
}

func (w *keyboardWatch) handleExit(status syscall.WaitStatus) {
	w.pid = 0
	switch {
	case status.ExitStatus() == signalExitCode(syscall.SIGINT), status.Signal() == syscall.SIGINT:
		w.signal = syscall.SIGINT
	case status.ExitStatus() == signalExitCode(syscall.SIGQUIT), status.ExitStatus() == exitAfterSIGQUIT:
		w.signal = syscall.SIGQUIT
	}
}
