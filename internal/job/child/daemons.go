package child

import (
	"bytes"
	"fmt"
	"os"
	"strings"
)

// reportDaemons implements Policy.ReportDaemons. It is called when all other processes have
// exited, so each remaining child is a daemon. See adoptOrphans.
func (s *supervisor) reportDaemons() {
	if !s.ReportDaemons || !s.processes.reap() {
		return
	}

	const adviceForOne = "continues without the lock; if it needs the lock, keep it in the foreground"
	switch daemons := describeChildren(); len(daemons) {
	case 0: // /proc does not show it
		s.logf("a daemon %s", adviceForOne)
	case 1:
		s.logf("the daemon %s %s", daemons[0], adviceForOne)
	default:
		s.logf("the daemons %s continue without the lock; if one needs the lock, keep it in the foreground", strings.Join(daemons, ", "))
	}
}

// describeChildren returns the quoted name and the PID of each child of this process.
func describeChildren() []string {
	var children []string
	for _, p := range listProcesses() {
		if p.parent != os.Getpid() {
			continue
		}
		if name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", p.pid)); err == nil {
			children = append(children, fmt.Sprintf("%q (PID %d)", bytes.TrimSuffix(name, []byte("\n")), p.pid))
		}
	}
	return children
}
