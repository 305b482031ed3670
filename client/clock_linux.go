package client

import (
	"fmt"
	"syscall"
	"time"
	"unsafe"
)

const clockBoottime = 7

// now reads CLOCK_BOOTTIME. Go's monotonic clock does not advance while the machine is
// suspended (golang/go#24595).
func now() time.Duration {
	var ts syscall.Timespec
	if _, _, errno := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockBoottime, uintptr(unsafe.Pointer(&ts)), 0); errno != 0 {
		// No lock is safe without a clock. Every kernel that Go supports has this one.
		panic(fmt.Sprintf("clock_gettime(CLOCK_BOOTTIME): %v", errno))
	}
	return time.Duration(ts.Nano())
}
