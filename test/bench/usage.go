package main

import (
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// storeUsage is what a store's servers used together during a time.
type storeUsage struct {
	bytes, cpuSeconds, walBytes float64
	duration                    time.Duration
}

func (u storeUsage) plus(other storeUsage) storeUsage {
	return storeUsage{u.bytes + other.bytes, u.cpuSeconds + other.cpuSeconds, u.walBytes + other.walBytes, u.duration + other.duration}
}

// above subtracts what an idle store would have used in the same time.
func (u storeUsage) above(idle storeUsage) storeUsage {
	scale := u.duration.Seconds() / idle.duration.Seconds()
	return storeUsage{u.bytes - scale*idle.bytes, u.cpuSeconds - scale*idle.cpuSeconds, u.walBytes - scale*idle.walBytes, u.duration}
}

// startUsageMeter returns a function that reports a store's usage since. The CPU time
// excludes the requests that read the other counters.
func (b backend) startUsageMeter() func() storeUsage {
	wal := b.walBytes
	if wal == nil {
		wal = func() float64 { return 0 }
	}

	bytes := b.bytes()
	walBytes := wal()
	cpu := b.cpuSeconds()
	start := time.Now()

	return func() storeUsage {
		usage := storeUsage{duration: time.Since(start), cpuSeconds: b.cpuSeconds() - cpu}
		usage.bytes = b.bytes() - bytes
		usage.walBytes = wal() - walBytes
		return usage
	}
}

func (p *process) cpuClock() float64 { return must(cpuClock(p.cmd.Process.Pid)) }

// cpuClock returns a process's CPU time in seconds. /proc counts it in steps of 10 ms.
func cpuClock(pid int) (float64, error) {
	clock := int32(^pid<<3 | 2) // as clock_getcpuclockid(3) computes it
	var used unix.Timespec
	err := unix.ClockGettime(clock, &used)
	return time.Duration(used.Nano()).Seconds(), err
}

// cpuWithChildren returns the CPU time of a process and its children, including those that
// have exited.
func cpuWithChildren(pid int) float64 {
	const ticksPerSecond = 100
	exitedSeconds := func() float64 {
		stat := must(must(procfs.NewProc(pid)).Stat())
		return float64(stat.CUTime+stat.CSTime) / ticksPerSecond
	}

	for {
		exited := exitedSeconds()
		total := exited + must(cpuClock(pid))
		for _, proc := range must(procfs.AllProcs()) {
			if stat, err := proc.Stat(); err == nil && stat.PPID == pid {
				seconds, _ := cpuClock(proc.PID) // 0 if it has just exited
				total += seconds
			}
		}
		if exitedSeconds() == exited { // otherwise a child's time may be missing
			return total
		}
	}
}
