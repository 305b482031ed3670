package examples

import (
	"cmp"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// A set value would cost a pause on each first use, and would not follow the reader's TTL.
func TestExamplesUseTheDefaultRestartGuard(t *testing.T) {
	setting := regexp.MustCompile(`restartGuard[=:]|RESTART_GUARD[=,:]`)
	for _, file := range []string{
		productionPage, kubernetesPage, hostsPage, "docs/deploy/kustomize.md", "charts/locksidecar-lib/README.md",
		"examples/compose/compose.yaml", "examples/kubernetes/curl.yaml", "examples/kubernetes/curl-without-chart.yaml",
		"examples/kubernetes/job.yaml", "examples/kubernetes/kustomize/kustomization.yaml",
	} {
		if match := setting.FindString(readFile(t, file)); match != "" {
			t.Errorf("%s has %s, want the default restart guard", file, match)
		}
	}

	// The README's text names the setting, for tests.
	for _, block := range readBlocks(t, "README.md") {
		if match := setting.FindString(block.code); match != "" {
			t.Errorf("README.md has %s under %q, want the default restart guard", match, block.section)
		}
	}
}

func TestHelpExtendsLockUnderRestartGuard(t *testing.T) {
	t.Parallel()
	sidecar := sidecartest.Start(t, "REDIS_MODE=single", "REDIS_ADDRS="+startGuardedRedis(t), sidecartest.DefaultGuard)
	const acquire = "lock_token=$(locksidecar lock nightly-report --wait 1m -o token)\n"
	start(t, sidecar, "sh", "-ec", acquire+helpExample(t, "extend")).WantExit(0, "held")
}

// A job can start just after Redis, and must then wait for the whole restart guard.
func TestExamplesWaitForLongerThanTheRestartGuard(t *testing.T) {
	wait := regexp.MustCompile(`(?:--wait |wait=|WAIT:-|'wait' => '|wait: '|locksidecar wait .*--max )([1-9]\d*)([smh]?)\b`) // Python's have no unit
	parse := func(number, unit string) time.Duration {
		d, err := time.ParseDuration(number + cmp.Or(unit, "s"))
		verify.NoError(t, err)
		return d
	}

	// The pod on kind and the webhook have a running sidecar. redis-py's parameter is only translated.
	notAJob := regexp.MustCompile(`kubectl exec -q b|create-invoice|blocking_timeout`)
	files := append(pages(), jobsGuide, redisPage, redisAdministrationPage, "docs/operate/upgrading.md", productionPage, kubernetesPage,
		"docs/commands.md", "docs/deploy/release-on-exit.md",
		"clients/python/README.md", "examples/python/once.py", "examples/shell/bound.sh",
		"examples/python/stock.py", "examples/python/worker.py", "examples/python/workers.py")

	// docs/guides/curl.md asks for a read timeout of at least the wait and 10 s.
	for _, script := range heartbeatWorkers {
		file := "examples/" + script
		files = append(files, file)
		got := parse(findAll(t, file, `timeout(?:' =>|:) (\d+)`)[0][1], "s")
		match := findAll(t, file, wait.String())[0]
		if want := parse(match[1], match[2]) + 10*time.Second; got < want {
			t.Errorf("%s has a read timeout of %v, want at least %v", file, got, want)
		}
	}

	waits := 0
	for _, file := range files {
		for line := range strings.Lines(readFile(t, file)) {
			if notAJob.MatchString(line) {
				continue
			}
			for _, match := range wait.FindAllStringSubmatch(line, -1) {
				waits++
				if parse(match[1], match[2]) <= 30*time.Second {
					t.Errorf("%s has %s, want a wait of more than 30s", file, match[0])
				}
			}
		}
	}
	if waits == 0 {
		t.Error("found no wait")
	}
}

// startGuardedRedis returns the address of a server on which the default restart guard has
// already ended, so that a test need not wait for it.
func startGuardedRedis(t *testing.T) string {
	server := redistest.Start(t)
	endRestartGuard(server)
	return server.Addr()
}

// endRestartGuard makes a server look as if the examples' key prefixes had long been in use.
func endRestartGuard(server *redistest.Server) {
	const markAsOld = `
		local run_id = string.match(redis.call('INFO', 'server'), 'run_id:(%x+)')
		return redis.call('SET', KEYS[1], run_id .. ' 30000 1')`

	for _, prefix := range []string{"lock:", "lock:production:"} {
		server.Do("EVAL", markAsOld, 1, prefix+"#guard")
	}
}
