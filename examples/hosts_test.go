package examples

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

const (
	hostsPage = "docs/deploy/hosts.md"
	unitFile  = "examples/systemd/locksidecar.service"
)

// This runs the unit's command with the unit's environment, without systemd.
func TestSystemdUnitKeepsLocksAcrossRestart(t *testing.T) {
	t.Parallel()
	settings := findAll(t, hostsPage, `(?s)/etc/locksidecar.env[^\n]*END'?\n(.*?)\nEND\n`)[0][1]
	file := writeScript(t, settingsFile, strings.ReplaceAll(settings, exampleRedis, startGuardedRedis(t)))

	var words []string
	for _, setting := range findAll(t, unitFile, `(?m)^Environment=(.*)`) {
		words = append(words, setting[1])
	}
	words = append(words, "LOCKSIDECAR_LOG_FORMAT=json", findAll(t, unitFile, `(?m)^ExecStart=(.*)`)[0][1])

	command := localize(t, strings.ReplaceAll(strings.Join(words, " "), "/etc/locksidecar.env", file))
	command = strings.NewReplacer("/run/locksidecar", t.TempDir(), ":5626", ":0").Replace(command)

	first := serveCommand(t, command)
	first.Must(201, "POST", "/locks/report", "")
	first.Signal(syscall.SIGTERM)
	first.WantExit(0)

	serveCommand(t, command).Must(200, "GET", "/locks/report", "")
}

// Two hosts, one set up from each page, must share their locks.
func TestHostsHaveTheSettingsOfTheRedisPage(t *testing.T) {
	const name = "LOCKSIDECAR_KEY_PREFIX"
	want := findAll(t, redisPage, "\\| `"+name+"` \\| `[\\w.]+` \\| `(.*?)`")[0][1]
	verify.Equal(t, name, findAll(t, hostsPage, "(?m)^"+name+`='(\S+)'`)[0][1], want)

	leaderKey := findAll(t, hostsPage, `ExecStart=.* (\S+) -- `)[0][1]
	verify.Equal(t, "the metric keys", findAll(t, hostsPage, `LOCKSIDECAR_METRIC_KEYS='([\w/]+)'`)[0][1], leaderKey)
}

func TestRebootPermitOutlastsSidecar(t *testing.T) {
	t.Parallel()
	setting := findAll(t, hostsPage, `LOCKSIDECAR_(SHUTDOWN_MODE=\w+)`)[0][1]
	transcript := findAll(t, hostsPage, `\$ .* reboot .*\n.*`)[0][0]
	server := redistest.Start(t)
	endRestartGuard(server)
	settings := []string{"REDIS_MODE=single", "REDIS_ADDRS=" + server.Addr(), sidecartest.DefaultGuard, setting}

	for range 2 {
		host := sidecartest.Start(t, settings...)
		newTerminal(t, host).follow(transcript)
		host.Signal(syscall.SIGTERM)
		host.WantExit(0)
	}
	sidecartest.Start(t, settings...).Must(409, "POST", "/locks/reboot", "limit=2")

	// The restart guard limits the validity, but not the time for which Redis keeps the permits.
	left := server.Do("PTTL", "lock:reboot").(int64)
	verify.AtLeast(t, "the permits' remaining minutes", int(left/time.Minute.Milliseconds()), 18)
}
