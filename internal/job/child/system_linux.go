package child

import (
	"os"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// adoptOrphans makes this process a subreaper. Orphaned descendants become its
// children instead of children of PID 1, so they can still be found and reaped.
func adoptOrphans() error { return unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) }

// processAttributes makes the kernel kill the command if the supervisor dies.
// killGroupAtExit covers the command's own children.
func processAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// killGroupAtExit makes the kernel send SIGKILL to a process group when this process exits,
// even if it is killed.
//
// It opens a pipe that only the exit closes. When one end closes, the kernel signals the
// owner of the other; see F_SETSIG in fcntl(2). Either end can be the first.
func killGroupAtExit(group int) error {
	var pipe [2]int
	if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC); err != nil {
		return err
	}

	// The owner comes last, so that the setup cannot cause a signal.
	settings := []struct{ command, value int }{
		{unix.F_SETFL, unix.O_ASYNC},
		{unix.F_SETSIG, int(unix.SIGKILL)},
		{unix.F_SETOWN, -group},
	}
	for _, setting := range settings {
		for _, fd := range pipe {
			if _, err := unix.FcntlInt(uintptr(fd), setting.command, setting.value); err != nil {
				return err
			}
		}
	}
	return nil
}

// suspendSelf suspends this process until it receives SIGCONT. It uses SIGTTIN,
// which is not caught here and, unlike SIGSTOP, is discarded if no shell could
// resume the process. Signalling the calling thread makes the call synchronous.
func suspendSelf() {
	runtime.LockOSThread() // otherwise the goroutine can change its thread after Gettid
	defer runtime.UnlockOSThread()

	_ = unix.Tgkill(os.Getpid(), unix.Gettid(), unix.SIGTTIN)
}

const (
	ioctlGetTermios = unix.TCGETS
	ioctlSetTermios = unix.TCSETS
)
