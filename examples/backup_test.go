package examples

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// TestBackupThroughAPipe runs this block.
func leaveToBackupTest(_ *testing.T, r *reader) { r.next("sh") }

var backupCommand = regexp.MustCompile(`bash [^'\n]*'pg_dump [^']*'`)

// advisedBackup returns the command that the rules give as an example.
func advisedBackup(t *testing.T) string {
	t.Helper()
	return findAll(t, rulesPage, backupCommand.String())[0][0]
}

// The help and the rules must show the pipe before any other command.
func TestBackupThroughAPipe(t *testing.T) {
	help := func(command string) string {
		return start(t, new(sidecartest.Process), sidecartest.Binary(t), command, "--help").WantExit(0).Stdout.String()
	}
	otherCommand := regexp.MustCompile(` -- (sh|echo|\./)`)

	for name, tt := range map[string]struct {
		text string
		run  func(*backupHosts)
	}{
		"the rules":       {readFile(t, rulesPage), (*backupHosts).underExec},
		"exec --help":     {help("exec"), (*backupHosts).underExec},
		"schedule --help": {help("schedule"), (*backupHosts).underSchedule},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			introduction := otherCommand.Split(tt.text, 2)[0]
			command := backupCommand.FindString(introduction)
			if command == "" {
				t.Fatalf("text before the first command = %s\nwant a match for %s", introduction, backupCommand)
			}
			tt.run(newBackupHosts(t, command))
		})
	}

	t.Run("Alpine", func(t *testing.T) {
		t.Parallel()
		shell := findAll(t, rulesPage, "On Alpine.* write `(.*?)`")[0][1]
		_, script, _ := strings.Cut(advisedBackup(t), " -ec")
		newBackupHosts(t, "busybox "+shell+script).underExec()
	})
}

// backupHosts are two hosts with a sidecar each, which share a Redis and a directory.
type backupHosts struct {
	t       *testing.T
	command string
	dir     string
	a, b    *sidecartest.Process
}

const dumpLines = 100_000 // more than gzip buffers

func newBackupHosts(t *testing.T, command string) *backupHosts {
	redis := redistest.Start(t)
	startHost := func(name string) *sidecartest.Process {
		return sidecartest.Start(t, "REDIS_MODE=single", "REDIS_ADDRS="+redis.Addr(), "HOLDER="+name)
	}
	h := &backupHosts{t, command, t.TempDir(), startHost("a"), startHost("b")}

	// A dump prints its data, and then waits for the test to choose its exit code.
	dump := fmt.Sprintf(`seq %d; echo dumped >&2; until [ -s exit-code ]; do sleep 0.05; done
		code=$(cat exit-code); rm exit-code; exit $code`, dumpLines)
	for name, script := range map[string]string{"pg_dump": dump, "date": "cat today"} {
		verify.NoError(t, os.Rename(writeScript(t, name, "#!/bin/sh\n"+script), filepath.Join(h.dir, name)))
	}
	return h
}

func (h *backupHosts) write(name, text string) {
	verify.NoError(h.t, os.WriteFile(filepath.Join(h.dir, name), []byte(text), 0o600))
}

func (h *backupHosts) start(sidecar *sidecartest.Process, job string) *sidecartest.Process {
	line := fmt.Sprintf(`cd "$0" && PATH=$PWD:$PATH exec %s -- %s`, job, h.command)
	return start(h.t, sidecar, "sh", "-c", line, h.dir)
}

// isComplete reports whether a file has exactly one dump.
func (h *backupHosts) isComplete(name string) bool {
	dump, err := exec.Command("gzip", "-dc", filepath.Join(h.dir, name)).Output()
	return err == nil && strings.Count(string(dump), "\n") == dumpLines
}

func (h *backupHosts) wantContent(name, want string) {
	h.t.Helper()
	got, err := os.ReadFile(filepath.Join(h.dir, name))
	if err != nil || string(got) != want {
		h.t.Errorf("%s has %d bytes, error = %v; want the content %q", name, len(got), err, want)
	}
}

func (h *backupHosts) underExec() {
	// No tick passes during the test.
	tick := time.Now().UTC().Add(-9 * time.Hour)
	job := fmt.Sprintf("locksidecar exec --cron 'CRON_TZ=UTC 0 %d * * *' --max-delay 12h backup", tick.Hour())
	h.write("shop.gz", "previous")

	failing := h.start(h.a, job)
	failing.Await("dumped")
	second := h.start(h.b, job)
	awaitWaiting(h.t, h.b)
	h.write("exit-code", "3")
	failing.WantExit(3)

	second.Await("dumped")
	h.wantContent("shop.gz", "previous")
	skipping := h.start(h.a, job)
	awaitWaiting(h.t, h.a)
	h.write("exit-code", "0")
	second.WantExit(0)

	verify.Equal(h.t, "output of the host that skips", skipping.WantExit(0).Stderr.String(), "")
	verify.Equal(h.t, "the backup is complete", h.isComplete("shop.gz"), true)
}

func (h *backupHosts) underSchedule() {
	h.runSchedule("locksidecar schedule --attempts 1 backup '@every 1s'")
}

// scheduleBackup runs a block of a guide, with the backup of "schedule --help" in place of its command.
func scheduleBackup(t *testing.T, block string) {
	job, _, _ := strings.Cut(everySecond(block), " -- ")
	job = strings.Replace(job, "nightly-report", "backup", 1)
	help := findAll(t, "docs/commands.md", `(?s)\n## locksidecar schedule\n.*`)[0][0]
	newBackupHosts(t, backupCommand.FindString(help)).runSchedule(job)
}

func (h *backupHosts) runSchedule(job string) {
	h.write("today", "monday")
	h.write("shop-monday.gz", "previous")
	a, b := h.start(h.a, job), h.start(h.b, job)
	awaitRun := func(number int) {
		verify.Eventually(h.t, fmt.Sprint("run ", number, " has its dump"), func() bool {
			return strings.Count(a.Stderr.String()+b.Stderr.String(), "dumped") == number
		})
	}

	awaitRun(1)
	h.write("exit-code", "3")
	awaitRun(2)
	h.wantContent("shop-monday.gz", "previous")
	verify.Contains(h.t, "the response after a failed dump", h.a.Must(200, "GET", "/last-success/backup", ""), `"last_success":null`)

	h.write("exit-code", "0")
	awaitRun(3)
	h.write("today", "tuesday")
	h.write("exit-code", "0")
	awaitRun(4)

	a.Signal(syscall.SIGTERM)
	b.Signal(syscall.SIGTERM)
	a.WaitExit()
	b.WaitExit()
	for _, name := range []string{"shop-monday.gz", "shop-tuesday.gz"} {
		verify.Equal(h.t, name+" is complete", h.isComplete(name), true)
	}
}
