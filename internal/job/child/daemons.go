package child

import (
	"bytes"
	"fmt"
	"os"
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
	if !canListProcesses() {
		s.logf("a daemon %s", adviceForOne)
		return
	}

	switch daemons := describeChildren(); len(daemons) {
	case 0:
	case 1:
		s.logf("the daemon %s %s", daemons[0], adviceForOne)
	default:
		s.logf("the daemons %s continue without the lock; if one needs the lock, keep it in the foreground", strings.Join(daemons, ", "))
	}
}

// describeChildren returns the quoted name and the PID of each child of this process.
func describeChildren() []string {
	var children []string
	processes := listProcesses()
	for _, p := range processes {
		if p.parent != os.Getpid() {
			continue
		}
		name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", p.pid))

		// The timer of BusyBox's timeout is a daemon. It runs nothing, and exits within a second.
		isTimer := string(name) == "timeout\n" && !slices.ContainsFunc(processes, func(q process) bool { return q.parent == p.pid })
		if err == nil && !isTimer {
			children = append(children, fmt.Sprintf("%q (PID %d)", bytes.TrimSuffix(name, []byte("\n")), p.pid))
		}
	}
	return children
}
