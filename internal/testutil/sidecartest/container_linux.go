package sidecartest

import (
	"os"
	"os/exec"
	"syscall"
)

// ContainerArgs run a script after /proc has been mounted for its PID namespace. See [Isolate].
func ContainerArgs(script string) (program string, args []string) {
	return "unshare", []string{"--mount-proc", "sh", "-c", script}
}

// Isolate makes a command process 1 of a new PID namespace, as a container's command is. It
// needs no privileges if the system allows user namespaces.
func Isolate(cmd *exec.Cmd) *exec.Cmd {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = new(syscall.SysProcAttr)
	}
	cmd.SysProcAttr.Cloneflags = syscall.CLONE_NEWUSER | syscall.CLONE_NEWPID
	cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}
	cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
	return cmd
}
