package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

const productionPage = "../docs/deploy/production.md"

func TestProductionAsDocumented(t *testing.T) {
	skipIfShort(t)
	term := newRedisReader(t, "production")
	defer term.run("kubectl delete --ignore-not-found --cascade=foreground deployment/worker job/migrate secret/locksidecar-redis" + uninstallChart + deleteMonitoringCRDs)
	o := newOperator(term)

	o.run(o.cli("MSET report 42 lock:report other") + "\n" + o.cli("RPUSH orders a b"))
	readServer := "set +x\n" + o.cli("MGET report lock:report") + "\n" + o.cli("LRANGE orders 0 -1") + "\n" + o.cli("CONFIG GET '*'") + " | sort"
	before := o.run(readServer)

	o.checkRedis()
	o.installForProduction()
	o.lockInWorkloads()
	o.turnOnAlerts(productionPage)
	o.rehearseFailure()
	verify.Equal(t, "the server's data and configuration", o.run(readServer), before)

	// The page cannot replace the key prefix of an existing installation.
	o.wantFailure("set +e\n"+o.blocks(productionPage, "## 4. Install")[0], "still in use")

	o.run("kubectl delete --namespace locksidecar secret/locksidecar-redis")
	verify.Contains(t, "the cause of a failed test", o.failHelmTest(productionPage), "Secret-locksidecar-redis-in-namespace-locksidecar")
}

func (o operator) checkRedis() {
	out := o.run(o.blocks(productionPage, "## 1. Check your Redis")[0])
	page, err := os.ReadFile(productionPage)
	verify.NoError(o.T, err)

	expected := regexp.MustCompile("(?m)^\\| `(\\w+:\\w+)`").FindAllStringSubmatch(string(page), -1)
	verify.AtLeast(o.T, "expected lines on the page", len(expected), 1)
	for _, line := range expected {
		verify.Contains(o.T, "the output of the check", out, line[1])
	}
}

func (o operator) installForProduction() {
	o.run(o.blocks(productionPage, "## 2. Push the image")[0])
	o.addValues(productionPage, "## 3. Choose the values")
	out := o.run(o.blocks(productionPage, "## 4. Install")[0])
	verify.Contains(o.T, "the notes", out, "the restart guard pauses new locks")
	if strings.Contains(out, redisPassword) || strings.Contains(out, "WARNING") {
		o.Errorf("the commands printed the password or a warning:\n%s", out)
	}
}

func (o operator) addValues(page, heading string) {
	o.run("cat >>values.yaml <<'END'\n" + o.fillIn(blocksOf(o.T, page, heading, "yaml")[0]) + "END")
}

func (o operator) lockInWorkloads() {
	o.run(`
		kubectl apply --warnings-as-errors -f examples/kubernetes/curl.yaml -f examples/kubernetes/job.yaml
		kubectl wait --for=condition=Complete --timeout=3m job/migrate`)
	verify.Equal(o.T, "the Job's pods", len(o.podsOf("migrate")), 3)
	o.awaitLog("worker", "working on step", 1)
	verify.Contains(o.T, "the keys in Redis", o.run(o.cli("--scan")), "lock:production:default:report")
}

// monitoringCRD accepts any content. The chart's tests decode both kinds strictly.
const monitoringCRD = `kubectl apply -f - <<END
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %[2]s.monitoring.coreos.com}
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: {kind: %[1]s, plural: %[2]s}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
END
kubectl wait --for=condition=Established crd/%[2]s.monitoring.coreos.com`

const deleteMonitoringCRDs = `
	kubectl delete --ignore-not-found crd podmonitors.monitoring.coreos.com prometheusrules.monitoring.coreos.com`

func (o operator) turnOnAlerts(page string) {
	const heading = "## 6. Turn on the alerts"
	o.run(fmt.Sprintf(monitoringCRD, "PodMonitor", "podmonitors"))
	o.run(fmt.Sprintf(monitoringCRD, "PrometheusRule", "prometheusrules"))
	o.addValues(page, heading)
	if out := o.run(o.blocks(page, heading)[0]); strings.Contains(out, "WARNING") {
		o.Errorf("the upgrade printed a warning:\n%s", out)
	}

	selected := o.run("kubectl get podmonitors,prometheusrules --all-namespaces --selector release=STACK --output=yaml")
	verify.Contains(o.T, "what the stack selects", selected, "port: lock-admin")
	verify.Contains(o.T, "what the stack selects", selected, "alert: LocksidecarLockLost")
	metrics := o.run("kubectl get --raw /api/v1/namespaces/default/pods/" + o.podsOf("worker")[0].Name + ":5626/proxy/metrics")
	verify.Contains(o.T, "the metrics", metrics, "locksidecar_config_info")
}

func (o operator) rehearseFailure() {
	blocks := o.blocks(productionPage, "## 7. Rehearse a failure")
	s := o.inNamespace("locksidecar")
	stopRecording := s.recordExampleLogs()
	defer stopRecording()

	// The first terminal follows the logs until the pods are deleted.
	o.run("touch screen; (" + blocks[0] + ") >screen 2>&1 &")
	working := regexp.MustCompile(`\[pod/(.*?)/app\] working.*\n$`)
	awaitWorker := func(previous string) (pod string) {
		o.eventually(2*time.Minute, "the terminal shows a new working pod", func() (bool, string) {
			screen, err := os.ReadFile(filepath.Join(o.workDir, "screen"))
			verify.NoError(o.T, err)
			if match := working.FindSubmatch(screen); match != nil {
				pod = string(match[1])
			}
			return pod != "" && pod != previous, string(screen)
		})
		return pod
	}

	holder := awaitWorker("")
	s.awaitNewWork(time.Now())
	start := time.Now()
	_, _ = o.try(strings.Replace(blocks[1], "POD", holder, 1)) // the container can end before this command does
	awaitWorker(holder)
	s.awaitHandover("the script's end", start, 10*time.Second) // an expiry would take at least 20 s
	s.awaitSidecarLog(holder, "the container has exited")

	stopRecording()
	s.checkMutualExclusion()
	o.run(blocks[2])
}
