package child

import (
	"os/signal"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// sentByKernel is SI_KERNEL, the code of a terminal's signal. See sigaction(2).
const sentByKernel = 0x80

// awaitKey calls join, and returns the first SIGINT or SIGQUIT from the terminal, or 0 at the end
// of the input. It must run on the main thread, to which the kernel prefers to deliver a signal.
//
// A job can send the same signals to its own group, as timeout -s INT does. Package signal does
// not name the sender, so this uses sigtimedwait(2).
func awaitKey(join func()) syscall.Signal {
	// Go unblocks these signals on its other threads. One that arrives outside the wait goes there,
	// and must not end the process.
	signal.Ignore(syscall.SIGINT, syscall.SIGQUIT)

	// The supervisor sends SIGCONT after it has closed the input. Lower numbers are delivered first.
	var set unix.Sigset_t
	set.Val[0] = 1<<(syscall.SIGINT-1) | 1<<(syscall.SIGQUIT-1) | 1<<(syscall.SIGCONT-1)
	_ = unix.PthreadSigmask(unix.SIG_BLOCK, &set, nil)
	join()

	const kernelSetSize = 8
	for {
		if ready, _ := unix.Poll([]unix.PollFd{{Fd: int32(syscall.Stdin)}}, 0); ready > 0 {
			return 0
		}

		var info unix.Siginfo
		_, _, _ = unix.Syscall6(unix.SYS_RT_SIGTIMEDWAIT, uintptr(unsafe.Pointer(&set)), uintptr(unsafe.Pointer(&info)), 0, kernelSetSize, 0, 0)
		if sig := syscall.Signal(info.Signo); info.Code == sentByKernel && sig != syscall.SIGCONT {
			return sig
		}
	}
}
