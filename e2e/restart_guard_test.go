package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/locksidecar/locksidecar/e2e/journal"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// Both kinds of worker request the lock again after a failure, so no container should restart.
const (
	turnWork = `record() { echo "$(date +%s%N) $1 work $LOCK_FENCING_TOKEN $HOSTNAME.1" >>"/journal/$HOSTNAME.1.log"; }
		record enter
		for step in 1 2 3 4 5; do sleep 0.1; record beat; done
		record exit`

	curlTurns = `trap 'exit 0' TERM
		lock=$LOCKSIDECAR_URL/locks/work
		while :; do
			grant=$(curl -fsS -H 'Accept: text/plain' -d wait=10s "$lock") || { sleep 1; continue; }
			eval "$grant"
			LOCK_FENCING_TOKEN=$fencing_token sh -c "$1"
			curl -fsS -X DELETE "$lock"
		done`

	execTurns = `trap 'exit 0' TERM
		while :; do /opt/locksidecar/locksidecar exec --wait 10s work -- sh -c "$1" || sleep 1; done`
)

// The installation is the README's, and the upgrade is the manual's.
func TestOneUpgradeRaisesTheTTLAndRestartGuard(t *testing.T) {
	skipIfShort(t)
	s := getCluster(t).newScenario(t, "raise-guard")
	s.loadExampleImages()
	term := newTerminal(s, "..")
	defer term.run(`
		kubectl delete --ignore-not-found --cascade=foreground deployment/worker deployment/exec
		kubectl delete --ignore-not-found -f examples/kubernetes/redis.yaml` + uninstallChart)

	installation, _, _ := strings.Cut(commandsOf(t, "../README.md", "## On Kubernetes"), "for pod in")
	term.run(installation)
	s.deployTurns("worker", curlTurns, map[string]string{"locksidecar.io/release-on-exit": "app"})
	s.deployTurns("exec", execTurns, map[string]string{"locksidecar.io/bin": "true"})
	s = s.inNamespace("default")
	s.awaitTurns("the installation", "30s", "30s")

	upgrade, rollout, _ := strings.Cut(commandsOf(t, "../docs/deploy/stores/redis.md", "### Change or turn off the restart guard"), "kubectl")
	term.run(upgrade)
	s.awaitInjection("1m")
	term.run("kubectl" + rollout)
	s.awaitTurns("the first rollout", "1m", "30s")
	term.run("kubectl rollout restart deployment/exec")
	s.awaitTurns("the second rollout", "1m", "1m")

	restarted := time.Now()
	term.run("kubectl rollout restart deployment/redis; kubectl rollout status deployment/redis")
	s.awaitTurns("the restart of Redis", "1m", "1m")
	if pause := s.longestPauseSince(restarted); pause < 59*time.Second {
		t.Errorf("work paused for %s after the restart of Redis, want the new period of a minute", pause)
	}

	rolledBack := time.Now()
	term.run("helm rollback locksidecar --namespace locksidecar")
	s.awaitInjection("30s")
	term.run("kubectl rollout restart deployment/worker deployment/exec")
	s.awaitTurns("the rollback", "30s", "30s")
	s.awaitSidecarLog(s.podsOf("worker")[0].Name, "Redis has a restart guard of 1m")
	if pause := s.longestPauseSince(rolledBack); pause > 20*time.Second {
		t.Errorf("work paused for %s after the rollback, want no new period", pause)
	}
	s.checkMutualExclusion()
}

// deployTurns starts two workers in the namespace of the README's commands.
func (s *scenario) deployTurns(name, script string, annotations map[string]string) {
	s.Helper()
	app := s.script(script)
	app.Args = []string{name, turnWork}
	labels := map[string]string{"app": name, "locksidecar.io/inject": "true"}

	_, err := s.client.AppsV1().Deployments("default").Create(s.ctx(), &appsv1.Deployment{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: appsv1.DeploymentSpec{
			Replicas: new(int32(2)),
			Selector: &metav1.LabelSelector{MatchLabels: labels},
			Template: corev1.PodTemplateSpec{
				ObjectMeta: metav1.ObjectMeta{Labels: labels, Annotations: annotations},
				Spec:       corev1.PodSpec{Containers: []corev1.Container{app}, Volumes: []corev1.Volume{s.journalVolume()}},
			},
		},
	}, metav1.CreateOptions{})
	verify.NoError(s.T, err)
}

// awaitTurns waits until all four workers have the given restart guards, and each has had a new turn.
func (s *scenario) awaitTurns(after, curlGuard, execGuard string) {
	s.Helper()
	start := time.Now()
	guards := map[string]string{"worker": curlGuard, "exec": execGuard}

	s.eventually(3*time.Minute, "each worker has had a turn after "+after, func() (bool, string) {
		pods := slices.Concat(s.podsOf("worker"), s.podsOf("exec"))
		events := s.events()
		var pending []string
		for _, pod := range pods {
			for _, status := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
				if status.RestartCount > 0 {
					s.Fatalf("a container of %s crashed after %s: %s", pod.Name, after, asJSON(status))
				}
			}

			guard := corev1.EnvVar{Name: "LOCKSIDECAR_REDIS_RESTART_GUARD", Value: guards[pod.Labels["app"]]}
			hasGuard := slices.ContainsFunc(pod.Spec.InitContainers, func(c corev1.Container) bool { return slices.Contains(c.Env, guard) })
			if !hasGuard || !slices.ContainsFunc(events, eventFrom(journal.Enter, pod.Name, start)) {
				pending = append(pending, pod.Name)
			}
		}
		return len(pods) == 4 && len(pending) == 0, "waiting for " + strings.Join(pending, ", ")
	})
	s.Logf("after %s: %d turns, and a longest pause of %s", after, len(s.holdsSince(start)), s.longestPauseSince(start).Round(time.Millisecond))
}

// longestPauseSince returns the longest time without a holder that ended after start.
func (s *scenario) longestPauseSince(start time.Time) (longest time.Duration) {
	holds := journal.Holds(s.events())
	for i := 1; i < len(holds); i++ {
		if holds[i].From.After(start) {
			longest = max(longest, holds[i].From.Sub(holds[i-1].To))
		}
	}
	return longest
}
