package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

const (
	chartPage    = "../docs/chart.md"
	redisPage    = "../docs/deploy/stores/redis-administration.md"
	guardHeading = "## Change or turn off the restart guard"
	moveHeading  = "## Change the store"

	ttlSetting    = "LOCKSIDECAR_DEFAULT_TTL"
	prefixSetting = "LOCKSIDECAR_KEY_PREFIX"
)

// Each step runs the blocks of a page with only their placeholders filled in. A step must not
// wait or check between two commands of a procedure, because that could hide a fault of the page.
func TestProceduresAsDocumented(t *testing.T) {
	skipIfShort(t)
	term := newRedisReader(t, "procedures")
	defer term.run("kubectl delete --ignore-not-found --cascade=foreground deployment/worker deployment/exec deployment/idle secret/locksidecar-redis" + uninstallChart)
	o := newOperator(term)
	o.install()

	for _, step := range []struct {
		name string
		run  func(operator)
	}{
		{"raise", operator.raiseGuard},
		{"rollback", operator.rollBack},
		{"shorten", operator.shortenGuard},
		{"rotate", operator.rotatePassword},
		{"move", operator.moveLocks},
		{"uninstall", operator.uninstall},
		{"move a manifest", operator.moveManifest},
	} {
		passed := t.Run(step.name, func(t *testing.T) {
			o := o
			o.scenario = o.forSubtest(t)
			start := time.Now()
			step.run(o)
			o.checkMutualExclusion()
			t.Logf("%d turns, and a longest pause of %s", len(o.holdsSince(start)), o.longestPauseSince(start).Round(time.Millisecond))
		})
		if !passed {
			return
		}
	}
}

// operator works in the namespace "default", with the Deployments "worker" (curl) and "exec".
type operator struct {
	terminal
	home      string // the namespace of Redis and the journal
	redisHost string // for redis-cli -h, outside the cluster
}

func newOperator(term terminal) operator {
	h := newHelm(term.scenario)
	port := h.kubectl("expose", "pod/redis", "--name=outside", "--port=6379", "--type=NodePort", "--output=jsonpath={.spec.ports[0].nodePort}")
	o := operator{term, term.namespace, term.pod("redis").Status.HostIP + " -p " + port}
	o.scenario = o.inNamespace("default")

	// kube-proxy opens the port some time after the Service exists.
	o.eventually(time.Minute, "Redis answers outside the cluster", func() (bool, string) {
		out, err := o.try(o.cli("PING"))
		return err == nil, out
	})
	return o
}

func (o operator) blocks(page, heading string) []string {
	o.Helper()
	blocks := blocksOf(o.T, page, heading, "sh")
	for i, block := range blocks {
		blocks[i] = o.fillIn(block)
	}
	return blocks
}

// fillIn replaces the address of Redis. The cluster has no registry, so images are loaded into its nodes.
func (o operator) fillIn(text string) string {
	return strings.NewReplacer("redis.example.com:6379", o.redis, "redis.example.com", o.redisHost, "docker push", "kind load docker-image").Replace(text)
}

// forExec and forBoth fill in the workloads of a block.
func forExec(block string) string {
	return strings.ReplaceAll(block, "deployment/worker", "deployment/exec")
}

func forBoth(block string) string {
	return strings.ReplaceAll(block, "deployment/worker", "deployment/worker deployment/exec")
}

// cli returns a redis-cli command with the password in the file "password".
func (o operator) cli(arguments string) string {
	return `REDISCLI_AUTH="$(cat password)" redis-cli -e -h ` + o.redisHost + " " + arguments
}

// The reader has tried the example on kind first.
func (o operator) install() {
	tried, _, _ := strings.Cut(commandsOf(o.T, kubernetesGuide, kindHeading), "helm test")
	o.run(tried + commandsOf(o.T, kubernetesGuide, cleanUpHeading))
	o.installForProduction()

	o.inNamespace(o.home).deployTurns("worker", curlTurns, nil)
	o.inNamespace(o.home).deployTurns("exec", execTurns, map[string]string{"locksidecar.io/bin": "true"})
	o.wantSetting(o.awaitTurns("worker", "exec"), ttlSetting, "30s")
}

func (o operator) raiseGuard() {
	o.run(o.blocks(redisPage, guardHeading)[0])
	o.wantSetting(o.awaitTurns("worker"), ttlSetting, "1m")
	o.wantSetting(o.awaitTurns("exec"), ttlSetting, "30s")
	o.run("kubectl rollout restart deployment/exec")
	o.wantSetting(o.awaitTurns("worker", "exec"), ttlSetting, "1m")

	restarted := time.Now()
	o.inNamespace(o.home).signal("redis", "redis", "KILL")
	o.awaitTurns("worker", "exec")
	if pause := o.longestPauseSince(restarted); pause < 59*time.Second {
		o.Errorf("work paused for %s after the restart of Redis, want the new period of a minute", pause)
	}
}

// The second rollback returns to the longer value, which the next step shortens.
func (o operator) rollBack() {
	const rollback = "helm rollback locksidecar --namespace locksidecar; sleep 5; kubectl rollout restart deployment/worker" // see chart.md#injection
	start := time.Now()
	o.run(forBoth(rollback))
	pods := o.awaitTurns("worker", "exec")
	o.wantSetting(pods, ttlSetting, "30s")
	o.wantStoredGuard(time.Minute)
	if log := o.sidecarLog(pods[0].Name); strings.Contains(log, "Redis has a restart guard") {
		o.Errorf("the sidecar warned of another default restart guard:\n%s", log)
	}

	o.run(forExec(rollback))
	o.wantSetting(o.awaitTurns("exec"), ttlSetting, "1m")
	o.wantNoPauseSince(start)
}

func (o operator) shortenGuard() {
	blocks := o.blocks(redisPage, guardHeading)
	o.run(forBoth(blocks[1]))
	for _, namespace := range []string{"default", "locksidecar"} {
		o.run(strings.ReplaceAll(blocks[2], "lock:", "lock:production:"+namespace+":"))
	}

	pods := o.awaitTurns("worker", "exec")
	o.wantSetting(pods, ttlSetting, "30s")
	o.wantStoredGuard(30 * time.Second)
	for _, pod := range pods {
		o.awaitSidecarLog(pod.Name, "the restart guard was shortened")
	}
}

// wantStoredGuard checks the period that Redis has for the namespace "default".
func (o operator) wantStoredGuard(period time.Duration) {
	o.Helper()
	marker := o.run(o.cli("GET 'lock:production:default:#guard'"))
	verify.Contains(o.T, "the restart guard in Redis", marker, fmt.Sprintf(" %d ", period.Milliseconds()))
}

func (o operator) rotatePassword() {
	start := time.Now()
	blocks := o.blocks(redisPage, "## Rotate a password")

	// With the same password in both files, the second block would remove the only one.
	o.run(`printf %s "$(cat password)" >new-password`)
	o.wantFailure(blocks[1], "are identical")
	o.wantFailure(strings.Replace(blocks[0], "in locksidecar default", "in kube-public default", 1), `"locksidecar-redis" not found`)

	o.run(`echo 'new "pa$$" %s' >new-password`)
	for _, block := range blocks {
		o.run(block)
	}

	o.wantFailure(o.cli("PING"), "WRONGPASS")
	o.run("mv new-password password; " + o.cli("CLIENT KILL USER default"))
	o.awaitTurns("worker", "exec")
	o.wantNoPauseSince(start)
	o.run("helm test locksidecar --namespace locksidecar")
}

func (o operator) moveLocks() {
	blocks := o.blocks(chartPage, moveHeading)
	o.forgetWorkload(blocks)
	until := o.startLongTurn()
	o.run(blocks[0])
	o.run(forExec(blocks[0]))
	out := o.run(forBoth(blocks[1]))

	pods := o.awaitTurns("worker", "exec")
	o.wantSetting(pods, prefixSetting, "lock:production:shop:")
	o.wantLongTurn(until)
	verify.AtLeast(o.T, "listed pods and policies with the new store", strings.Count(out, pods[0].Labels["locksidecar.io/store"]), len(pods)+1)
}

// forgetWorkload tries a move while a pod in another namespace still uses the store.
func (o operator) forgetWorkload(blocks []string) {
	const history = "helm history locksidecar --namespace locksidecar"
	before := o.run(history)
	store := o.podsOf("worker")[0].Labels["locksidecar.io/store"]
	o.run(`kubectl run forgotten --namespace locksidecar --image=curlimages/curl:8.17.0 --labels=locksidecar.io/inject=true \
		--command -- sh -c 'trap exit TERM; sleep 3600 & wait'
		kubectl wait --for=condition=Ready --timeout=2m --namespace locksidecar pod/forgotten`)
	o.run(blocks[0])
	o.run(forExec(blocks[0]))

	// As in a terminal, a failure does not end the shell.
	apply := "set +e\n" + forBoth(blocks[1])
	o.wantFailure(apply, "pods/forgotten")
	o.wantFailure(strings.Replace(apply, "locksidecar.io/inject=true", "locksidecar.io/store="+store, 1), "pods/forgotten")
	verify.Equal(o.T, "the release's history", o.run(history), before)

	// The pod does not prevent the move of another store.
	check, _, _ := strings.Cut(apply, "&&")
	o.run(strings.Replace(check, "locksidecar.io/inject=true", "locksidecar.io/store=orders-1a2b3c4d", 1))

	o.run("kubectl delete --namespace locksidecar pod/forgotten")
	o.run(forBoth("kubectl scale deployment/worker --replicas=2"))
	o.awaitTurns("worker", "exec")
}

func (o operator) uninstall() {
	const idle = "trap 'exit 0' TERM; sleep 3600 & wait"
	o.inNamespace(o.home).deployTurns("idle", idle, nil)
	o.run("kubectl rollout status deployment/idle")
	o.run(strings.ReplaceAll(forBoth(o.blocks(kubernetesGuide, "## Uninstall")[0]), "APP", "idle"))

	for _, pod := range slices.Concat(o.podsOf("worker"), o.podsOf("exec"), o.podsOf("idle")) {
		if len(pod.Spec.InitContainers) > 0 && pod.Status.Phase == corev1.PodRunning {
			o.Errorf("%s still runs with a sidecar", pod.Name)
		}
	}
	o.run("kubectl rollout status --timeout=1m deployment/idle")
	o.awaitInjection("")
}

func (o operator) moveManifest() {
	o.editManifest("lock:")
	o.run("kubectl apply -f examples/kubernetes/curl-without-chart.yaml")
	o.awaitTurns("worker")

	blocks := o.blocks(chartPage, moveHeading)
	o.editManifest("lock:moved:")
	until := o.startLongTurn()
	o.run(blocks[0])
	o.run(blocks[2])

	o.wantSetting(o.awaitTurns("worker"), prefixSetting, "lock:moved:")
	o.wantLongTurn(until)
}

// editManifest puts the operator's address, key prefix and work into the single manifest.
func (o operator) editManifest(prefix string) {
	const file = "curl-without-chart.yaml"
	var d appsv1.Deployment
	verify.NoError(o.T, runtime.DefaultUnstructuredConverter.FromUnstructured(o.manifests(file)[0].Object, &d))

	spec := &d.Spec.Template.Spec
	setEnv(&spec.InitContainers[0], "LOCKSIDECAR_REDIS_ADDRS", o.redis)
	setEnv(&spec.InitContainers[0], prefixSetting, prefix)
	app := &spec.Containers[0]
	app.Command = []string{"sh", "-c", curlTurns, "worker", turnWork}
	app.VolumeMounts = append(app.VolumeMounts, corev1.VolumeMount{Name: "journal", MountPath: "/journal"})
	spec.Volumes = append(spec.Volumes, o.inNamespace(o.home).journalVolume())

	text, err := yaml.Marshal(d)
	verify.NoError(o.T, err)
	verify.NoError(o.T, os.WriteFile(filepath.Join(o.workDir, "examples/kubernetes", file), text, 0o600))
}

func (o operator) wantNoPauseSince(start time.Time) {
	o.Helper()
	if pause := o.longestPauseSince(start); pause > 20*time.Second {
		o.Errorf("work paused for %s, want neither a restart guard nor an expiry", pause)
	}
}
