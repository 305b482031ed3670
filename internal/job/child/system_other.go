//go:build !linux

package child

import (
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// On other systems, processes that leave the command's process group cannot be
// tracked, and the kernel does not kill the command if the supervisor dies.

func adoptOrphans() error { return nil }

func killGroupAtExit(int) error { return nil }

func processAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// suspendSelf suspends this process until it receives SIGCONT. It sleeps because
// the signal may be delivered to another thread while this one keeps running.
func suspendSelf() {
	_ = syscall.Kill(os.Getpid(), syscall.SIGTTIN)
	time.Sleep(20 * time.Millisecond)
}

const (
	ioctlGetTermios = unix.TIOCGETA
	ioctlSetTermios = unix.TIOCSETA
)
