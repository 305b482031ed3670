//go:build linux

package examples

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// systemdHost has a real systemd, and its own network with a Redis on the default port.
type systemdHost struct {
	t   *testing.T
	pid string // of systemd
}

func bootSystemdHost(t *testing.T) systemdHost {
	t.Helper()
	if _, err := os.Stat("/usr/lib/systemd/systemd"); err != nil || os.Getuid() != 0 {
		t.Skip("needs root and systemd")
	}

	script := filepath.Join(sidecartest.Root, "examples/testdata/boot-systemd.sh")
	cmd := exec.Command("unshare", "--cgroup", script, t.TempDir())
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWPID | syscall.CLONE_NEWNS | syscall.CLONE_NEWNET | syscall.CLONE_NEWIPC | syscall.CLONE_NEWUTS,
		Pdeathsig:   syscall.SIGKILL,
		UseCgroupFD: true,
		CgroupFD:    int(newCgroup(t).Fd()),
	}
	cmd.Stderr = t.Output()
	verify.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // and with it every process of the host
		_ = cmd.Wait()
	})

	// Before the script has become systemd, a command would reach the machine's own root directory.
	h := systemdHost{t, strconv.Itoa(cmd.Process.Pid)}
	verify.Eventually(t, "systemd runs", func() bool {
		program, _ := os.Readlink("/proc/" + h.pid + "/exe")
		return filepath.Base(program) == "systemd" && h.start("systemctl is-system-running").WaitExit() == 0
	})

	t.Cleanup(func() {
		if t.Failed() {
			journal, _ := exec.Command("nsenter", "-t", h.pid, "-a", "journalctl").CombinedOutput()
			t.Logf("the journal:\n%s", journal)
		}
	})

	h.run("systemd-run --quiet --unit redis redis-server --save ''", 0)
	verify.Eventually(t, "Redis runs", func() bool { return h.start("redis-cli ping").WaitExit() == 0 })
	h.installRelease(sidecartest.Binary(t), sidecartest.Root)
	return h
}

// newCgroup returns an empty control group below the test's own.
func newCgroup(t *testing.T) *os.File {
	t.Helper()
	own, err := exec.Command("sh", "-c", `echo "$(findmnt -fno TARGET -t cgroup2)$(sed -n s/^0:://p /proc/self/cgroup)"`).Output()
	verify.NoError(t, err)
	if string(own) == "/\n" || string(own) == "\n" {
		t.Skip("needs cgroup v2")
	}
	dir, err := os.MkdirTemp(strings.TrimSpace(string(own)), "locksidecar-test")
	if err != nil {
		t.Skip("needs a writable control group:", err)
	}

	file, err := os.Open(dir)
	verify.NoError(t, err)
	t.Cleanup(func() {
		file.Close()
		var groups []string
		_ = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.IsDir() {
				groups = append(groups, path)
			}
			return err
		})
		for _, group := range slices.Backward(groups) {
			verify.NoError(t, os.Remove(group))
		}
	})
	return file
}

// start runs a script as root, in a directory that stands for the clone.
func (h systemdHost) start(script string) *sidecartest.Process {
	h.t.Helper()
	script = "exec 2>&1; cd /root; PATH=/usr/local/bin:/usr/bin; " + strings.ReplaceAll(script, "sudo ", "")
	return sidecartest.Launch(h.t, sidecartest.Command(h.t, "nsenter", nil, "-t", h.pid, "-a", "env", "-i", "sh", "-ec", script))
}

func (h systemdHost) run(script string, wantCode int, words ...string) string {
	h.t.Helper()
	return h.start(script).WantExit(wantCode, words...).Stdout.String()
}

// write replaces a file, even a binary that is running.
func (h systemdHost) write(path, content string, mode fs.FileMode) {
	h.t.Helper()
	path = filepath.Join("/proc", h.pid, "root", path)
	verify.NoError(h.t, os.MkdirAll(filepath.Dir(path), 0o755))
	verify.NoError(h.t, os.WriteFile(path+".new", []byte(content), mode))
	verify.NoError(h.t, os.Rename(path+".new", path))
}

// installRelease installs a binary, and puts the unit of a source tree into the clone.
func (h systemdHost) installRelease(binary, source string) {
	h.t.Helper()
	for to, from := range map[string]string{"/usr/local/bin/locksidecar": binary, "/root/" + unitFile: filepath.Join(source, unitFile)} {
		content, err := os.ReadFile(from)
		verify.NoError(h.t, err)
		h.write(to, string(content), 0o755)
	}
}

func (h systemdHost) enableUnit() {
	h.t.Helper()
	h.run(findAll(h.t, hostsPage, `(?s)sudo cp examples/systemd.*?--now locksidecar\n`)[0][0], 0)
}

// hostSettings have no restart guard, because the host's Redis has just started.
const hostSettings = `LOCKSIDECAR_KEY_PREFIX='lock:production:'
LOCKSIDECAR_REDIS_ADDRS='127.0.0.1:6379'
LOCKSIDECAR_REDIS_RESTART_GUARD='0s'
`

const tryJob = "locksidecar exec --direct --env-file /etc/locksidecar.env --nonblock "

func TestSystemdUnitAndJobsReadTheSameSettings(t *testing.T) {
	t.Parallel()
	h := bootSystemdHost(t)
	h.run(`redis-cli config set requirepass "hunter'2"`, 0)
	clean := hostSettings + `LOCKSIDECAR_REDIS_PASSWORD="hunter'2"` + "\n"

	for key, settings := range map[string]string{
		"export":          strings.ReplaceAll(clean, "LOCKSIDECAR_", "export LOCKSIDECAR_"),
		"comment":         strings.ReplaceAll(clean, "\n", " #prod\n"),
		"crlf":            strings.ReplaceAll(clean, "\n", "\r\n"),
		"byte-order-mark": "\ufeff" + clean,
		"sidecar-setting": clean + "LOCKSIDECAR_SHUTDOWN_GRACE='10s'\n",
	} {
		h.write("/etc/locksidecar.env", settings, 0o600)
		h.enableUnit()
		h.run(tryJob+key+" -- true", 0)
		h.run("curl -fsS -X POST localhost:5625/locks/"+key, 0)
		h.run(tryJob+key+" -- true", 75)
		h.run(`REDISCLI_AUTH="hunter'2" redis-cli exists lock:production:`+key, 0, "1")
		h.run("curl -fsS -X DELETE localhost:5625/locks/"+key+"; systemctl stop locksidecar", 0)
	}

	h.write("/etc/locksidecar.env", hostSettings+"LOCKSIDECAR_REDIS_PASSWORD=hunter'2\n", 0o600)
	h.run("systemctl start locksidecar", 1)
	verify.Eventually(t, "the journal names the line", func() bool {
		return strings.Contains(h.run("journalctl", 0), "/etc/locksidecar.env: line 4")
	})
	if journal := h.run("journalctl", 0); strings.Contains(journal, "hunter") {
		t.Errorf("the journal contains the password:\n%s", journal)
	}
}

func TestSystemdUnitReadsPrivateFiles(t *testing.T) {
	t.Parallel()
	h := bootSystemdHost(t)
	h.run("redis-cli config set requirepass hunter2", 0)
	h.write("/etc/db/password", "hunter2\n", 0o600)
	h.write("/etc/db/token", "a-token-of-some-length\n", 0o600)
	h.write("/etc/locksidecar.env", hostSettings+"LOCKSIDECAR_REDIS_PASSWORD_FILE=/etc/db/password\nLOCKSIDECAR_API_TOKEN_FILE=/etc/db/token\n", 0o600)

	dropIn := findAll(t, hostsPage, "(?s)```ini\n(\\[Service\\]\nLoadCredential.*?)```")[0][1]
	h.write("/etc/systemd/system/locksidecar.service.d/override.conf", dropIn+strings.ReplaceAll(dropIn, "password", "token"), 0o644)
	h.enableUnit()

	h.run("locksidecar lock report", 69, "token")
	h.run("locksidecar lock report --env-file /etc/locksidecar.env", 0)
	h.run(tryJob+"report -- true", 75)
	if user := h.run(`stat -c %u "/proc/$(systemctl show -P MainPID locksidecar)"`, 0); user == "0\n" {
		t.Error("the sidecar runs as root")
	}
}

// The lock is acquired once, through the sidecar, and must exclude the job in every stage.
func TestSystemdUnitUpgradeAndRollback(t *testing.T) {
	t.Parallel()
	release := sidecartest.LatestRelease()
	previous, err := release.Build()
	verify.NoError(t, err)

	h := bootSystemdHost(t)
	h.write("/etc/locksidecar.env", hostSettings, 0o600)
	h.installRelease(previous, release.SourceDir())
	h.enableUnit()
	h.run("curl -fsS -X POST localhost:5625/locks/report", 0)

	const restart = "systemctl restart locksidecar"
	const replaceUnit = "cp " + unitFile + " /etc/systemd/system/; systemctl daemon-reload; " + restart
	for _, stage := range []struct{ binary, source, commands string }{
		{sidecartest.Binary(t), sidecartest.Root, restart},
		{sidecartest.Binary(t), sidecartest.Root, replaceUnit},
		{sidecartest.Binary(t), release.SourceDir(), replaceUnit},
		{previous, release.SourceDir(), restart},
	} {
		h.installRelease(stage.binary, stage.source)
		h.run("systemctl reset-failed\n"+stage.commands, 0) // systemd limits the rate of starts
		h.run("curl -fsS localhost:5625/locks/report", 0)
		h.run(tryJob+"report -- true", 75)
		h.run(tryJob+"other -- true", 0)
	}
}
