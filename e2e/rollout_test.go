package e2e

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/locksidecar/locksidecar/e2e/journal"
)

const leaderDeployment = "leader"

// TestLeaderRolloutOnLeases rolls a Deployment of 20 leaders, and scales it to 2. It is not
// parallel, because starting its pods would delay the other scenarios.
func TestLeaderRolloutOnLeases(t *testing.T) {
	const (
		replicas  = 20
		remaining = 2
		maxGap    = 8 * time.Second // far below the TTL, so no grant may be left to expire
	)
	skipIfShort(t)
	s := newLeaseScenario(t, "rollout")

	// The chart's probe starts a process every second, which a small host cannot afford for 20 pods.
	spec := s.podSpec(30*time.Second, s.worker("-bind=true", "-ttl=30s", "-wait=30m"))
	spec.InitContainers[0].StartupProbe = s.sidecar().StartupProbe
	spec.InitContainers[0].StartupProbe.TimeoutSeconds = 5
	s.deployment(leaderDeployment, replicas, spec)
	first := s.awaitElection(replicas, nil)

	s.patchLeaders(`{"spec": {"template": {"metadata": {"annotations": {"revision": "2"}}}}}`)
	second := s.awaitElection(replicas, first)
	rollout := journal.Gaps(s.events())

	// The worst case is that the leader leaves together with all waiters ahead of the next one.
	leaving := second[:replicas-remaining]
	for _, pod := range second[replicas-remaining:] {
		s.protectFromScaleDown(pod)
	}
	s.patchLeaders(fmt.Sprintf(`{"spec": {"replicas": %d}}`, remaining))
	s.awaitElection(remaining, leaving)
	gaps := journal.Gaps(s.events())
	scaleDown := gaps[len(rollout):]

	s.checkMutualExclusion()
	if len(rollout) == 0 || len(scaleDown) == 0 {
		t.Fatalf("the leader changed %d times in the rollout and %d times in the scale-down, want both:\n%s", len(rollout), len(scaleDown), s.transcript())
	}
	t.Logf("gaps between leaders: %v in the rollout, %v in the scale-down", rollout, scaleDown)
	if longest := slices.Max(gaps); longest > maxGap {
		t.Errorf("there was no leader for %s, want at most %s:\n%s", longest, maxGap, s.transcript())
	}
	if lost := s.count(journal.Lost); lost > 0 {
		t.Errorf("%d leaders lost the lock, want none:\n%s", lost, s.transcript())
	}
	if starts := s.count(journal.Start); starts != 2*replicas {
		t.Errorf("applications started %d times, want %d: once in each pod", starts, 2*replicas)
	}
}

// awaitElection waits until the gone pods are deleted, one of the others leads, and the rest
// wait. It returns the leader, followed by the others in the order in which they started.
func (s *scenario) awaitElection(replicas int, gone []string) (pods []string) {
	s.Helper()
	what := fmt.Sprintf("one of %d pods leads and the others wait", replicas)
	s.eventually(10*time.Minute, what, func() (bool, string) {
		time.Sleep(time.Second) // frequent lists would compete with the sidecars for the API server
		pods = s.podNames()
		if len(pods) != replicas || slices.ContainsFunc(pods, func(pod string) bool { return slices.Contains(gone, pod) }) {
			return false, fmt.Sprint("the pods are ", pods)
		}

		events := s.events()
		holds := journal.Holds(events)
		if len(holds) == 0 || holds[len(holds)-1].Ended {
			return false, "no pod leads"
		}
		leader, _, _ := strings.Cut(holds[len(holds)-1].Worker, ".")
		if !slices.Contains(pods, leader) {
			return false, "the last leader was " + leader
		}

		standbys := slices.DeleteFunc(pods, func(pod string) bool { return pod == leader })
		if i := slices.IndexFunc(standbys, func(pod string) bool { return !s.isWaiting(pod) }); i >= 0 {
			return false, standbys[i] + " does not wait"
		}

		started := func(pod string) int { return slices.IndexFunc(events, eventFrom(journal.Start, pod, time.Time{})) }
		slices.SortFunc(standbys, func(a, b string) int { return started(a) - started(b) })
		pods = append([]string{leader}, standbys...)
		return true, ""
	})
	return pods
}

func (s *scenario) podNames() (names []string) {
	s.Helper()
	list, err := s.client.CoreV1().Pods(s.namespace).List(s.ctx(), metav1.ListOptions{})
	if err != nil {
		s.Fatal(err)
	}
	for _, pod := range list.Items {
		names = append(names, pod.Name)
	}
	return names
}

// isWaiting reports whether a pod's sidecar has a waiter.
func (s *scenario) isWaiting(pod string) bool {
	metrics, err := s.client.CoreV1().Pods(s.namespace).ProxyGet("http", pod, "5626", "/metrics", nil).DoRaw(s.ctx())
	return err == nil && bytes.Contains(metrics, []byte("\nlocksidecar_waiters 1\n"))
}

func (s *scenario) patchLeaders(patch string) {
	s.Helper()
	deployments := s.client.AppsV1().Deployments(s.namespace)
	if _, err := deployments.Patch(s.ctx(), leaderDeployment, types.MergePatchType, []byte(patch), metav1.PatchOptions{}); err != nil {
		s.Fatal(err)
	}
}

// protectFromScaleDown makes the ReplicaSet delete its other pods first.
func (s *scenario) protectFromScaleDown(pod string) {
	s.Helper()
	if err := s.awaitReady(s.ctx(), s.namespace, pod, time.Minute); err != nil { // readiness counts before the cost
		s.Fatal(err)
	}
	patch := fmt.Appendf(nil, `{"metadata": {"annotations": {%q: "1"}}}`, corev1.PodDeletionCost)
	if _, err := s.client.CoreV1().Pods(s.namespace).Patch(s.ctx(), pod, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
		s.Fatal(err)
	}
}

// count returns the number of journal events of one kind.
func (s *scenario) count(kind string) int {
	s.Helper()
	return len(slices.DeleteFunc(s.events(), func(e journal.Event) bool { return e.Kind != kind }))
}
