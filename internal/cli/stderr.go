package cli

import (
	"fmt"
	"os"
	"syscall"
)

// StderrIsRead reports whether stderr is a terminal, the systemd journal or a container's
// log. Any other destination may be cron, which mails whatever a job prints.
func StderrIsRead() bool {
	info, err := os.Stderr.Stat()
	if err != nil {
		return false
	}
	if info.Mode()&os.ModeCharDevice != 0 {
		null, err := os.Stat(os.DevNull)
		return err != nil || !os.SameFile(info, null)
	}

	// See systemd.exec(5). A job of cron can inherit the variable, but not the stream.
	if stat, ok := info.Sys().(*syscall.Stat_t); ok && os.Getenv("JOURNAL_STREAM") == fmt.Sprintf("%d:%d", stat.Dev, stat.Ino) {
		return true
	}

	containerLog, err := os.Stat("/proc/1/fd/2")
	return err == nil && os.SameFile(info, containerLog)
}
