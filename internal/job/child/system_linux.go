package child

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// adoptOrphans makes this process a subreaper. Orphaned descendants become its
// children instead of children of PID 1, so they can still be found and reaped.
func adoptOrphans() error { return unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) }

// processAttributes makes the kernel kill the command if the supervisor dies.
// That does not cover the command's own children.
func processAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// suspendSelf suspends this process until it receives SIGCONT. It uses SIGTTIN,
// which is not caught here and, unlike SIGSTOP, is discarded if no shell could
// resume the process. Signalling the calling thread makes the call synchronous.
func suspendSelf() { _ = unix.Tgkill(os.Getpid(), unix.Gettid(), unix.SIGTTIN) }

const (
	ioctlGetTermios = unix.TCGETS
	ioctlSetTermios = unix.TCSETS
)
