package examples

import (
	"cmp"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// Readers combine these examples on one Redis, where a sidecar with a shorter guard would warn.
func TestExamplesSetTheSameRestartGuard(t *testing.T) {
	guard := regexp.MustCompile(`(?:restartGuard(?:=|: )|RESTART_GUARD='?|RESTART_GUARD, value: )(\w+)`)
	for _, file := range []string{
		"../docs/deploy/production.md", "../docs/deploy/kind.md", "../charts/locksidecar-lib/README.md",
		"../docs/deploy/kustomize.md", "../docs/deploy/hosts.md",
		"../README.md", "kubernetes/curl.yaml", "kubernetes/curl-without-chart.yaml",
		"kubernetes/job.yaml", "kubernetes/kustomize/kustomization.yaml",
	} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}

		matches := guard.FindAllSubmatch(text, -1)
		if len(matches) == 0 {
			t.Errorf("%s sets no restart guard, want 30s", file)
		}
		for _, match := range matches {
			if got := string(match[1]); got != "30s" {
				t.Errorf("%s sets a restart guard of %s, want 30s", file, got)
			}
		}
	}
}

// The restart guard is also the longest TTL.
func TestClientReadmesSetTTLThatRestartGuardAllows(t *testing.T) {
	for page, example := range map[string]struct{ pattern, unit string }{
		"clients/python/README.md": {`ttl=(\d+)`, "s"},
		"clients/node/README.md":   {`ttlMs: ([\d_]+)`, "ms"},
		"client/README.md":         {`client\.TTL\((\d+)\*time\.Second\)`, "s"},
	} {
		for _, match := range findAll(t, page, example.pattern) {
			ttl, err := time.ParseDuration(strings.ReplaceAll(match[1], "_", "") + example.unit)
			if err != nil || ttl > 30*time.Second {
				t.Errorf("%s has %s, want a TTL of at most 30s", page, match[0])
			}
		}
	}
}

func TestHelpExtendsLockUnderRestartGuard(t *testing.T) {
	t.Parallel()
	sidecar := sidecartest.Start(t, "REDIS_MODE=single", "REDIS_ADDRS="+startGuardedRedis(t), "REDIS_RESTART_GUARD=30s")
	const acquire = "token=$(locksidecar lock nightly-report --wait 1m -o token)\n"
	start(t, sidecar, "sh", "-ec", acquire+helpExample(t, "extend")).WantExit(0, "held")
}

// A job can be the first to reach a restarted Redis, and must then wait for the whole restart guard.
func TestExamplesWaitForLongerThanTheRestartGuard(t *testing.T) {
	wait := regexp.MustCompile(`(?:--wait |wait=|WAIT:-|'wait' => '|wait: '|locksidecar wait .*--max )([1-9]\d*)([smh]?)\b`) // Python's have no unit
	parse := func(number, unit string) time.Duration {
		d, err := time.ParseDuration(number + cmp.Or(unit, "s"))
		verify.NoError(t, err)
		return d
	}

	// The pod on kind and the webhook have a running sidecar. redis-py's parameter is only translated.
	notAJob := regexp.MustCompile(`kubectl exec -q b|create-invoice|blocking_timeout`)
	files := append(pages(), jobsGuide, redisPage, redisAdministrationPage, upgradePage, productionPage, kindPage,
		"docs/commands.md", "docs/deploy/release-on-exit.md",
		"clients/python/README.md", "examples/python/once.py", "examples/shell/bound.sh",
		"examples/python/stock.py", "examples/python/worker.py", "examples/python/workers.py")

	// docs/guides/http-clients.md asks for a read timeout of at least the wait and 10 s.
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

// startGuardedRedis returns the address of a server on which the examples' restart guard has
// already ended, so that a test need not wait for it.
func startGuardedRedis(t *testing.T) string {
	const markAsOld = `
		local run_id = string.match(redis.call('INFO', 'server'), 'run_id:(%x+)')
		return redis.call('SET', KEYS[1], run_id .. ' 30000 1')`

	server := redistest.Start(t)
	for _, prefix := range []string{"lock:", "lock:production:"} {
		server.Do("EVAL", markAsOld, 1, prefix+"#guard")
	}
	return server.Addr()
}
