package child

import (
	"bytes"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
)

// reportDaemons implements Policy.ReportDaemons. It is called when all other processes have
// exited, so each remaining child is a daemon. See adoptOrphans.
func (s *supervisor) reportDaemons() {
	if !s.ReportDaemons || !s.processes.reap() {
		return
	}

	const adviceForOne = "continues without the lock; if it needs the lock, keep it in the foreground"
	processes := listProcesses()
	if !slices.ContainsFunc(processes, isChild) { // /proc is missing, or hides other users' processes
		s.logf("a daemon %s", adviceForOne)
		return
	}

	switch daemons := describeChildren(processes); len(daemons) {
	case 0:
	case 1:
		s.logf("the daemon %s %s", daemons[0], adviceForOne)
	default:
		s.logf("the daemons %s continue without the lock; if one needs the lock, keep it in the foreground", strings.Join(daemons, ", "))
	}
}

func isChild(p process) bool { return p.parent == os.Getpid() }

// describeChildren returns the quoted name and the PID of each child of this process, except timers.
func describeChildren(processes []process) []string {
	var children []string
	for _, p := range processes {
		if !isChild(p) {
			continue
		}
		if name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", p.pid)); err == nil && !isTimer(p, processes) {
			children = append(children, fmt.Sprintf("%q (PID %d)", bytes.TrimSuffix(name, []byte("\n")), p.pid))
		}
	}
	return children
}

// isTimer reports whether p is a timeout that runs nothing. BusyBox's leaves such a daemon after
// each command, for up to a second.
func isTimer(p process, all []process) bool {
	commandLine, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", p.pid))
	program, arguments, _ := strings.Cut(string(commandLine), "\x00")
	isTimeout := path.Base(program) == "timeout" || path.Base(program) == "busybox" && strings.HasPrefix(arguments, "timeout\x00")
	return isTimeout && !slices.ContainsFunc(all, func(other process) bool { return other.parent == p.pid })
}
