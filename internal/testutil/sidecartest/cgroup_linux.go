package sidecartest

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// Cgroup is a cgroup v2 below the test's own.
type Cgroup struct {
	ID  uint64
	dir *os.File
}

// NewCgroup skips the test if the user may not create a cgroup. The test must end its processes.
func NewCgroup(t testing.TB) Cgroup {
	t.Helper()
	find := func(file, pattern string) string {
		text, err := os.ReadFile(file)
		verify.NoError(t, err)
		match := regexp.MustCompile(pattern).FindSubmatch(text)
		if match == nil {
			t.Skip("this machine has no cgroup v2")
		}
		return string(match[1])
	}

	path, err := os.MkdirTemp(filepath.Join(find("/proc/self/mounts", `(?m)^\S+ (\S+) cgroup2 `), find("/proc/self/cgroup", `(?m)^0::(.*)`)), "locksidecar-test-")
	if err != nil {
		t.Skipf("this user may not create a cgroup: %v", err) // .ci/run lists these tests
	}
	dir, err := os.Open(path)
	verify.NoError(t, err)
	t.Cleanup(func() {
		dir.Close()
		verify.Eventually(t, "the cgroup is removed", func() bool { return os.Remove(path) == nil })
	})

	info, err := dir.Stat()
	verify.NoError(t, err)
	return Cgroup{ID: info.Sys().(*syscall.Stat_t).Ino, dir: dir}
}

// Add makes a command start in the cgroup.
func (c Cgroup) Add(cmd *exec.Cmd) *exec.Cmd {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = new(syscall.SysProcAttr)
	}
	cmd.SysProcAttr.UseCgroupFD = true
	cmd.SysProcAttr.CgroupFD = int(c.dir.Fd())
	return cmd
}
