package exitwatch

import (
	"os"

	"golang.org/x/sys/unix"
)

// openPidfd needs at least Linux 5.3 or a gVisor of May 2026, and no permission over the process.
func openPidfd(pid int) (int, error) {
	fd, err := unix.PidfdOpen(pid, 0)
	return fd, os.NewSyscallError("pidfd_open", err)
}
