package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

const (
	kubernetesGuide = "../docs/deploy/kubernetes.md"
	redisPassword   = "e2e-password"
)

// newRedisReader returns a terminal in a stand-in for the reader's clone, which has the
// password of a Redis server that requires one.
func newRedisReader(t *testing.T, name string) terminal {
	t.Helper()
	s := getCluster(t).newScenario(t, name)
	s.loadExampleImages()
	s.useDedicatedRedis("--save", "", "--requirepass", redisPassword)

	clone, err := filepath.Abs("..")
	verify.NoError(t, err)
	dir := t.TempDir()
	verify.NoError(t, errors.Join(
		os.CopyFS(filepath.Join(dir, "charts"), os.DirFS("../charts")),
		os.CopyFS(filepath.Join(dir, "examples/kubernetes"), os.DirFS(examples)),
		os.WriteFile(filepath.Join(dir, "Makefile"), []byte("image:\n\t$(MAKE) -C '"+clone+"' image\n"), 0o600),
		os.WriteFile(filepath.Join(dir, "password"), []byte(redisPassword+"\n"), 0o600),
	))

	return newTerminal(s, dir)
}

// The manifest runs unmodified in a restricted namespace, for a user without other permissions.
// Its default address is that of the scenario's Redis.
func TestRedisManifestAsDocumented(t *testing.T) {
	skipIfShort(t)
	term := newRedisReader(t, "guide-manifest")
	s := term.scenario
	s.enforceRestricted()
	newHelm(s).kubectl("create", "rolebinding", "team-admin", "--clusterrole=admin", "--user=team-admin")

	stopRecording := s.recordExampleLogs()
	defer stopRecording()
	asTeam := "kubectl() { command kubectl " + asAdmin + " --warnings-as-errors --namespace " + s.namespace + ` "$@"; }` + "\n"
	term.run(asTeam + commandsOf(t, kubernetesGuide, "## One manifest for Redis"))

	holder := s.awaitNewWork(time.Now())
	start := time.Now()
	s.signal(holder, "app", "KILL")
	s.awaitHandover("a SIGKILL", start, 10*time.Second) // an expiry would take at least 20 s
	s.awaitSidecarLog(holder, "the container has exited")

	s.awaitNewWork(time.Now().Add(3 * time.Second))
	stopRecording()
	s.checkMutualExclusion()
	for _, pod := range s.podsOf("worker") {
		if log := s.sidecarLog(pod.Name); strings.Contains(log, redisPassword) {
			t.Errorf("the sidecar of %s logged the password:\n%s", pod.Name, log)
		}
		s.wantNoExitWarning(pod.Name)
	}
}

func TestLeasesAsDocumented(t *testing.T) {
	skipIfShort(t)
	s := getCluster(t).newScenario(t, "guide-leases")
	s.loadExampleImages()
	term := newTerminal(s, "..")
	defer term.run(`
		kubectl delete --ignore-not-found --now pod/demo job/first-run
		kubectl delete --ignore-not-found -f examples/kubernetes/without-chart.yaml -f examples/kubernetes/cronjob-without-chart.yaml
		kubectl delete leases --all` + uninstallChart)

	term.run(commandsOf(t, kubernetesGuide, "## Without Redis"))
	for line := range strings.Lines(blocksOf(t, kubernetesGuide, "### One manifest", "console")[0]) {
		if command, ok := strings.CutPrefix(line, "$ "); ok {
			term.run(command)
		}
	}
	term.run(commandsOf(t, kubernetesGuide, "### A CronJob without a sidecar"))

	term.run(`
		kubectl run demo --image=curlimages/curl:8.17.0 --labels=locksidecar.io/inject=true --command -- sleep 3600
		kubectl wait --for=condition=Ready pod/demo
		kubectl exec demo -- curl -fsS -d wait=30s localhost:5625/locks/demo`)
	leases := term.run("kubectl get leases --namespace default")
	for _, holder := range []string{"locksidecar/default/my-app-", "locksidecar/default/demo"} {
		verify.Contains(t, "the namespace's Leases", leases, holder)
	}
}
