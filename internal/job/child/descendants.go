package child

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strconv"
)

// process is an entry of /proc.
type process struct {
	pid     int
	parent  int
	group   int
	session int
}

// descendants returns the descendants of this process, except those that match exclude
// and their own descendants. exclude may be nil. The result is empty without a usable /proc.
func descendants(exclude func(process) bool) []process {
	processes := listProcesses()
	if exclude != nil {
		processes = slices.DeleteFunc(processes, exclude)
	}

	children := make(map[int][]process)
	for _, p := range processes {
		children[p.parent] = append(children[p.parent], p)
	}

	found := children[os.Getpid()]
	for i := 0; i < len(found); i++ {
		found = append(found, children[found[i].pid]...)
	}
	return found
}

// canListProcesses reports whether /proc exists and belongs to this PID namespace.
func canListProcesses() bool {
	self, err := os.Readlink("/proc/self")
	return err == nil && self == strconv.Itoa(os.Getpid())
}

func listProcesses() []process {
	if !canListProcesses() {
		return nil
	}

	var processes []process
	paths, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, path := range paths {
		// The format is "PID (NAME) STATE PPID PGRP SESSION ...", where NAME may
		// contain parentheses. See proc_pid_stat(5).
		stat, _ := os.ReadFile(path)
		fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
		if len(fields) < 4 {
			continue // the process has exited
		}

		var p process
		p.pid, _ = strconv.Atoi(filepath.Base(filepath.Dir(path)))
		p.parent, _ = strconv.Atoi(string(fields[1]))
		p.group, _ = strconv.Atoi(string(fields[2]))
		p.session, _ = strconv.Atoi(string(fields[3]))
		processes = append(processes, p)
	}
	return processes
}
