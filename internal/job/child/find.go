package child

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// Find searches for an executable as a shell does. Any error is a [*StartError].
func Find(name string) (string, error) {
	if _, set := os.LookupEnv("PATH"); !set {
		os.Setenv("PATH", "/usr/local/bin:/usr/bin:/bin")
		defer os.Unsetenv("PATH")
	}

	path, err := exec.LookPath(name)
	if err == nil || errors.Is(err, exec.ErrDot) {
		return path, nil
	}

	// LookPath skips files that are not executable. A shell reports them.
	if errors.Is(err, exec.ErrNotFound) && name != "" {
		for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
			if exists(filepath.Join(dir, name)) {
				return "", newStartError(name, syscall.EACCES)
			}
		}
	}
	return "", newStartError(name, err)
}

// StartError reports that a command could not be started.
type StartError struct {
	Code    int // as in a shell: 127 if the command was not found, otherwise 126
	Message string
}

func (e *StartError) Error() string { return e.Message }

func newStartError(name string, err error) *StartError {
	// Use the root cause, because its wrappers repeat the name.
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}

	e := &StartError{Code: 126, Message: fmt.Sprintf("cannot run %q: %v", name, err)}
	switch err {
	case exec.ErrNotFound, syscall.ENOENT, syscall.ENOTDIR:
		e.Code = 127
		e.Message += explainNotFound(name, err)
	case syscall.EACCES, os.ErrPermission:
		e.Message += "; if the file is not executable, run chmod +x on it"
	case syscall.ENOEXEC:
		e.Message += "; a script must start with a line such as #!/bin/sh"
	}
	return e
}

// shellBuiltins are those that often begin a line of a crontab.
var shellBuiltins = []string{"cd", "export", "source", "."}

// explainNotFound returns the end of the message about a missing command, which may be empty.
func explainNotFound(name string, err error) string {
	switch {
	case err == syscall.ENOENT && exists(name):
		return "; the file exists, but its interpreter does not (check the #! line, also for CRLF line endings)"
	case strings.HasPrefix(name, "-"):
		return "; either the program is missing, or this is a flag of locksidecar, which must come before --"
	case strings.ContainsAny(name, " |&;<>$"), slices.Contains(shellBuiltins, name):
		return "; to use shell syntax, run it with sh -c"
	case strings.Contains(name, "="):
		return "; to set a variable, put env before it"
	case err == exec.ErrNotFound && exists(name):
		return "; for the file in this directory, write ./" + name
	case err == exec.ErrNotFound:
		return "; PATH is " + os.Getenv("PATH")
	}
	return ""
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
