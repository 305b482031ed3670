package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/locksidecar/locksidecar/e2e/journal"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// Both kinds of worker request the lock again after a failure, so no container should restart.
// After SIGTERM they finish their turn, which lasts at least until the time in /journal/until,
// or in the file that $UNTIL names.
const (
	turnWork = `record() { echo "$(date +%s%N) $1 work $LOCK_FENCING_TOKEN $HOSTNAME.1" >>"/journal/$HOSTNAME.1.log"; }
		record enter
		for step in 1 2 3 4 5; do sleep 0.1; record beat; done
		while [ "$(date +%s)" -lt "$(cat "/journal/${UNTIL:-until}" 2>/dev/null || echo 0)" ]; do sleep 0.1; record beat; done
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

// deployTurns starts two workers in the namespace of the manual's commands.
func (s *scenario) deployTurns(name, script string, annotations map[string]string) {
	s.Helper()
	s.deploy(name, annotations, corev1.PodSpec{Containers: []corev1.Container{s.takingTurns("app", script)}})
}

func (s *scenario) takingTurns(name, script string) corev1.Container {
	container := s.script(script)
	container.Name = name
	container.Args = []string{name, turnWork}
	return container
}

func (s *scenario) deploy(name string, annotations map[string]string, spec corev1.PodSpec) {
	s.Helper()
	spec.Volumes = append(spec.Volumes, s.journalVolume())
	labels := map[string]string{"app": name, "locksidecar.io/inject": "true"}

	_, err := s.client.AppsV1().Deployments("default").Create(s.ctx(), &appsv1.Deployment{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: appsv1.DeploymentSpec{
			Replicas: new(int32(2)),
			Selector: &metav1.LabelSelector{MatchLabels: map[string]string{"app": name}},
			Template: corev1.PodTemplateSpec{
				ObjectMeta: metav1.ObjectMeta{Labels: labels, Annotations: annotations},
				Spec:       spec,
			},
		},
	}, metav1.CreateOptions{})
	verify.NoError(s.T, err)
}

// awaitTurns waits until the Deployments have no other pods than their replicas, and each
// replica has had a new turn. It returns the pods.
func (s *scenario) awaitTurns(deployments ...string) (pods []corev1.Pod) {
	s.Helper()
	start := time.Now()

	s.eventually(3*time.Minute, "each worker has had a turn", func() (bool, string) {
		pods = nil
		for _, name := range deployments {
			d, err := s.client.AppsV1().Deployments(s.namespace).Get(s.ctx(), name, metav1.GetOptions{})
			if err != nil {
				return false, err.Error()
			}
			own := s.podsOf(name)
			s.wantNoRestart(own)
			replicas := *d.Spec.Replicas
			if replicas == 0 || d.Status.ObservedGeneration < d.Generation || d.Status.UpdatedReplicas != replicas || len(own) != int(replicas) {
				return false, fmt.Sprintf("%s has %d pods: %s", name, len(own), asJSON(d.Status))
			}
			pods = append(pods, own...)
		}

		events := s.events()
		var pending []string
		for _, pod := range pods {
			if !slices.ContainsFunc(events, eventFrom(journal.Enter, pod.Name, start)) {
				pending = append(pending, pod.Name)
			}
		}
		return len(pending) == 0, "waiting for " + strings.Join(pending, ", ")
	})
	return pods
}

func (s *scenario) wantNoRestart(pods []corev1.Pod) {
	s.Helper()
	for _, pod := range pods {
		for _, status := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
			if status.RestartCount > 0 {
				s.Fatalf("a container of %s crashed: %s", pod.Name, asJSON(status))
			}
		}
	}
}

// wantSetting checks a variable of each pod's sidecar.
func (s *scenario) wantSetting(pods []corev1.Pod, name, value string) {
	s.Helper()
	for _, pod := range pods {
		if env := pod.Spec.InitContainers[0].Env; !slices.Contains(env, corev1.EnvVar{Name: name, Value: value}) {
			s.Errorf("the sidecar of %s has %s, want %s=%s", pod.Name, asJSON(env), name, value)
		}
	}
}

// startLongTurn makes the holder slow to stop, within the default grace period. It returns the
// time until which that holder works.
func (s *scenario) startLongTurn() time.Time {
	s.Helper()
	until := time.Now().Add(25 * time.Second).Truncate(time.Second)
	verify.NoError(s.T, os.WriteFile(filepath.Join(s.dir, "until"), fmt.Append(nil, until.Unix()), 0o644))
	s.await(time.Minute, "a worker has the lock", func(e journal.Event) bool {
		return e.Kind == journal.Beat && until.Sub(e.At) < 24*time.Second
	})
	return until
}

// wantLongTurn checks that the turn of startLongTurn took place, and was not interrupted.
func (s *scenario) wantLongTurn(until time.Time) {
	s.Helper()
	isLong := func(h journal.Hold) bool { return !h.To.Before(until) && until.Sub(h.From) > 15*time.Second }
	if !slices.ContainsFunc(journal.Holds(s.events()), isLong) {
		s.Errorf("no worker kept its turn until %s", until.UTC())
	}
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
