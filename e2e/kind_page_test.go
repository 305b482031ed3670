package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

const (
	kindHeading    = "## Try it on kind"
	cleanUpHeading = "### Clean up"
)

// TestKindAsDocumented runs the page's commands in a shell. Test images
// stand in for the images that the commands do not build.
func TestKindAsDocumented(t *testing.T) {
	skipIfShort(t)
	for _, major := range []string{"3", "4"} {
		t.Run("Helm "+major, func(t *testing.T) {
			s := getCluster(t).newScenario(t, "kind-helm"+major)
			s.loadExampleImages()
			term := newTerminal(s, "..")
			if major == "3" {
				term = term.withHelm3()
			}
			verify.Contains(t, "Helm's version", term.run("helm version --short"), "v"+major+".")
			followKindPage(t, term)
		})
	}
}

func followKindPage(t *testing.T, term terminal) {
	defer term.run(commandsOf(t, kubernetesGuide, cleanUpHeading) + uninstallChart)

	blocks := blocksOf(t, kubernetesGuide, kindHeading, "sh")
	term.run(blocks[0] + blocks[1])
	term.follow(blocksOf(t, kubernetesGuide, kindHeading, "console")[0])
	term.run("kubectl apply -f examples/kubernetes/curl.yaml")
	term.run(blocks[2])

	s := term.inNamespace("default")
	s.awaitLog("worker", "working on step", 1)
	verify.Contains(t, "the keys in Redis", term.run("kubectl exec deploy/redis -- redis-cli --scan"), "lock:report")
	term.run("kubectl delete --cascade=foreground deployment/worker")
	term.run("helm test locksidecar --namespace locksidecar") // it can be repeated

	// The pod with exec works under its lock.
	s.eventually(time.Minute, "c works", func() (bool, string) {
		log := term.run("kubectl logs c --container=c || true")
		return strings.Contains(log, "\nworking\n"), log
	})
	verify.Contains(t, "a request for the lock of c", term.run("kubectl exec a -- curl -sS -X POST localhost:5625/locks/backup"), `"pod":"default/c"`)

	// The lock returns to the restarted container after a SIGKILL too.
	s.eventually(time.Minute, "the container of a runs again", func() (bool, string) {
		status := containerStatus(s.pod("a"), "a")
		return status.RestartCount == 1 && status.State.Running != nil, asJSON(status)
	})
	term.run("kubectl exec b -- curl -fsS -d wait=10s localhost:5625/locks/report")
	s.signal("b", "b", "KILL")
	const acquire = "kubectl exec a -- curl -fsS -d wait=10s localhost:5625/locks/report"
	term.run(acquire)

	// A request fails while Redis is down. After its restart, the restart guard protects the holder.
	term.run(`
		kubectl scale deployment/redis --replicas=0
		kubectl wait --for=delete --timeout=1m pod --selector app=redis`)
	verify.Contains(t, "the request without Redis", term.run("! "+acquire+"2"), "error: 503")
	term.run("kubectl scale deployment/redis --replicas=1; kubectl rollout status deployment/redis")
	s.eventually(time.Minute, "the restart guard refuses a request", func() (bool, string) {
		out := term.run("kubectl exec a -- curl -sS -X POST localhost:5625/locks/other")
		if strings.Contains(out, `"state":"held"`) {
			t.Fatalf("the restarted Redis granted a lock at once:\n%s", out)
		}
		return strings.Contains(out, "store_recovering"), out
	})

	term.run("helm upgrade locksidecar charts/locksidecar --namespace locksidecar --reset-then-reuse-values --set redis.existingSecret=missing")
	verify.Contains(t, "the cause of a failed test", term.failHelmTest(chartPage), "Secret-missing-in-namespace-locksidecar")
}
