package cgroup

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
)

// CPULimit returns the lowest CPU limit of the process's cgroup and its ancestors in cores, or
// 0 if there is none. It expects the cgroups at /sys/fs/cgroup.
func CPULimit() float64 {
	membership, _ := os.ReadFile("/proc/self/cgroup")
	return cpuLimit(os.DirFS("/sys/fs/cgroup"), string(membership))
}

func cpuLimit(root fs.FS, membership string) (lowest float64) {
	// In a container without a cgroup namespace, the root is the container's cgroup, and the
	// directories below it do not exist.
	for dir := cpuCgroup(membership); ; dir = path.Dir(dir) {
		if cores := readCPULimit(root, dir); cores > 0 && (lowest == 0 || cores < lowest) {
			lowest = cores
		}
		if dir == "/" {
			return lowest
		}
	}
}

// cpuCgroup returns the absolute path of the CPU cgroup in the text of /proc/self/cgroup.
func cpuCgroup(membership string) string {
	dir := "/"
	for line := range strings.Lines(membership) {
		_, rest, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ":")
		controllers, name, _ := strings.Cut(rest, ":")

		if slices.Contains(strings.Split(controllers, ","), "cpu") { // cgroup v1
			return path.Join("/", name)
		}
		if controllers == "" {
			dir = path.Join("/", name)
		}
	}
	return dir
}

// readCPULimit returns the limit of one cgroup, or 0.
func readCPULimit(root fs.FS, dir string) float64 {
	read := func(mount, name string) string {
		data, _ := fs.ReadFile(root, path.Join(mount, dir, name))
		return string(data)
	}

	text := read(".", "cpu.max")
	if text == "" { // cgroup v1
		text = read("cpu", "cpu.cfs_quota_us") + read("cpu", "cpu.cfs_period_us")
	}

	var quota, period float64
	if _, err := fmt.Sscan(text, &quota, &period); err != nil || quota < 0 {
		return 0
	}
	return quota / period
}
