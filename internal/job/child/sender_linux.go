//go:build amd64 || arm64

package child

import (
	"os/signal"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// exitIfFromTerminal is a signal handler. It exits with the [signalExitCode] if the kernel has sent
// the signal, as it does for a terminal. Otherwise it returns.
//
// Package signal does not name the sender. sigtimedwait(2) does, but Go unblocks SIGINT and SIGQUIT
// on all its threads, so another thread can receive one first.
//
//lint:ignore U1000 Only the assembly refers to it.
func exitIfFromTerminal()

func addressOfExitIfFromTerminal() uintptr

// acceptOnlyFromTerminal replaces Go's handler of a signal, and keeps its flags and stack.
func acceptOnlyFromTerminal(sig syscall.Signal) {
	if signal.Ignored(sig) {
		return // Go has installed no handler
	}

	const signalSetSize = 8
	var action struct{ handler, flags, restorer, mask uintptr }
	_, _, _ = unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(sig), 0, uintptr(unsafe.Pointer(&action)), signalSetSize, 0, 0)
	action.handler = addressOfExitIfFromTerminal()
	_, _, _ = unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(sig), uintptr(unsafe.Pointer(&action)), 0, signalSetSize, 0, 0)
}
