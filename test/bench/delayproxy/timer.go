package main

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// timer sleeps for less than a millisecond without using the CPU. In an idle process,
// time.Sleep rounds such a time up to the resolution of epoll_wait's timeout.
type timer struct {
	fd   int
	file *os.File // waits for fd in the runtime's poller
}

func newTimer() timer {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK)
	check(err)
	return timer{fd, os.NewFile(uintptr(fd), "timerfd")}
}

func (t timer) sleepUntil(due time.Time) {
	left := time.Until(due)
	if left <= 0 { // 0 would disarm the timer
		return
	}
	check(unix.TimerfdSettime(t.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(left.Nanoseconds())}, nil))

	var expirations [8]byte
	_, err := t.file.Read(expirations[:])
	check(err)
}

func (t timer) close() { _ = t.file.Close() }
