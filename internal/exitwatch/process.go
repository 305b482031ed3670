package exitwatch

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// procTick is the unit of the times in /proc, USER_HZ. It is the same on all supported architectures.
const procTick = 10 * time.Millisecond

var (
	errNeedsLinux = errors.New("only Linux is supported")
	errNotPidfd   = errors.New("the message's descriptor is not a pidfd")
)

// processOneStart returns when process 1 started, on CLOCK_BOOTTIME. The kernel rounds the
// time down, so it precedes every request of the container.
func processOneStart() (time.Duration, error) {
	stat, err := os.ReadFile("/proc/1/stat")
	if err != nil {
		return 0, err
	}
	return parseStartTime(string(stat))
}

func parseStartTime(stat string) (time.Duration, error) {
	// The start time is field 22. Field 2 is the name, which can contain spaces and parentheses.
	fromField3 := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:])
	if len(fromField3) < 20 {
		return 0, errors.New("/proc/1/stat has no start time")
	}

	ticks, err := strconv.ParseInt(fromField3[19], 10, 64)
	return time.Duration(ticks) * procTick, err
}

// pidNamespace identifies the caller's PID namespace, as in pid:[4026531836]. Linux can reuse
// the number only after the namespace's last process has exited.
func pidNamespace() (string, error) { return os.Readlink("/proc/self/ns/pid") }

// pidfd refers to one process, which may be in another PID namespace.
type pidfd struct {
	file *os.File
	raw  syscall.RawConn
}

// newPidfd takes ownership of fd, unless it fails.
func newPidfd(fd int) (*pidfd, error) {
	// Any other descriptor can become readable without an exit. Only a pidfd has this field.
	info, err := os.ReadFile(fmt.Sprint("/proc/self/fdinfo/", fd))
	if err != nil {
		return nil, fmt.Errorf("cannot verify the message's descriptor: %w", err)
	}
	if !strings.Contains(string(info), "\nPid:\t") {
		return nil, errNotPidfd
	}

	// NewFile adds a non-blocking descriptor to Go's poller, so await uses no thread.
	if err := unix.SetNonblock(fd, true); err != nil {
		return nil, err
	}
	file := os.NewFile(uintptr(fd), "pidfd")
	raw, _ := file.SyscallConn() // fails only for a nil file
	return &pidfd{file: file, raw: raw}, nil
}

// exited reports whether the process is known to have exited. It does not block.
func (p *pidfd) exited() (exited bool) {
	_ = p.raw.Control(func(fd uintptr) { exited = readable(fd) })
	return exited
}

// await returns when the process has exited, or the descriptor is closed.
func (p *pidfd) await() { _ = p.raw.Read(readable) }

// close does nothing if p is nil.
func (p *pidfd) close() {
	if p != nil {
		p.file.Close()
	}
}

// readable polls twice. Since Linux 6.15, one poll may report an exit at the instant when a
// thread other than the main one calls exec. After a real exit, every poll reports it.
func readable(fd uintptr) bool {
	for range 2 {
		if !pollOnce(fd) {
			return false
		}
	}
	return true
}

func pollOnce(fd uintptr) bool {
	request := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
	for {
		_, err := unix.Poll(request, 0)
		if err != unix.EINTR {
			return err == nil && request[0].Revents&unix.POLLIN != 0
		}
	}
}
