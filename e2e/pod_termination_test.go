package e2e

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/locksidecar/locksidecar/e2e/journal"
)

// TestPodTermination measures the kinds of termination that other scenarios do not cover.
func TestPodTermination(t *testing.T) {
	skipIfShort(t)
	for _, tt := range []struct {
		name, event, lock string
		app               []string // arguments of the worker
		end               func(s *scenario)
		overlap           bool // whether the holds may overlap
	}{
		{name: "delete-plain", event: "pod deleted, the application exits immediately", lock: "plain",
			end: func(s *scenario) { s.deletePod("holder", nil) }},
		{name: "delete-bound", event: "pod deleted, the application exits immediately", lock: "bound",
			end: func(s *scenario) { s.deletePod("holder", nil) }},
		{name: "evict-plain", event: "pod evicted by the API", lock: "plain", end: evict},
		{name: "evict-bound", event: "pod evicted by the API", lock: "bound", end: evict},
		{name: "force-plain", event: "pod force-deleted (grace period 0), the application ignores SIGTERM", lock: "plain",
			app: []string{"-ignore-term", "-ignore-loss"}, overlap: true,
			end: func(s *scenario) { s.deletePod("holder", new(int64(0))) }},
		{name: "force-bound", event: "pod force-deleted (grace period 0), the application ignores SIGTERM", lock: "bound",
			app: []string{"-ignore-term", "-ignore-loss"},
			end: func(s *scenario) { s.deletePod("holder", new(int64(0))) }},
		{name: "grace-plain", event: "pod deleted, the application ignores SIGTERM and is killed after the grace period", lock: "plain",
			app: []string{"-ignore-term", "-ignore-loss"}, overlap: true,
			end: func(s *scenario) { s.deletePod("holder", nil) }},
		{name: "oom-bound", event: "the application is OOM-killed", lock: "bound",
			end: func(s *scenario) { s.signal("holder", "app", "USR1") }},
		{name: "crash-plain", event: "the application crashes, its lock has max_hold=8s", lock: "plain",
			app: []string{"-max-hold=8s"}, end: func(s *scenario) { s.signal("holder", "app", "KILL") }},
		{name: "sidecar-oom", event: "the sidecar receives SIGKILL, as in an OOM kill", lock: "bound", app: []string{"-rounds=1"},
			end: func(s *scenario) { s.signal("holder", sidecarName, "KILL") }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newScenario(t, "end-"+tt.name)
			bind := "-bind=" + map[string]string{"plain": "false", "bound": "true"}[tt.lock]
			holder := s.podSpec(5*time.Second, s.worker(append(tt.app, bind)...))
			holder.Containers[0].Resources.Limits = corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("64Mi")}
			s.startHolderAndWaiter(holder, s.podSpec(time.Second, s.worker(bind)))

			tt.end(s)
			enter := s.await(time.Minute, "the waiter has the lock", eventFrom(journal.Enter, "waiter", time.Time{}))
			time.Sleep(500 * time.Millisecond) // a holder that is still running writes more lines
			elapsed := enter.At.Sub(s.lastHeld("holder"))
			t.Logf("the waiter acquired the lock after %s, overlap %s", elapsed, journal.Overlap(s.events()))
			s.recordHandover(tt.event, tt.lock, elapsed)
			if !tt.overlap {
				s.checkMutualExclusion()
			}
		})
	}
}

// TestAnnotatedPodTermination covers plain locks in pods with release-on-exit, which the chart injects.
func TestAnnotatedPodTermination(t *testing.T) {
	skipIfShort(t)
	const expiry = ttl + time.Second
	stubborn := []string{"-ignore-term", "-ignore-loss"}

	for _, tt := range []struct {
		name, event string
		app         []string // arguments of the worker
		end         func(s *scenario)
		limit       time.Duration // of the handover
	}{
		{"delete", "pod deleted, the application exits immediately", nil,
			func(s *scenario) { s.deletePod("holder", nil) }, time.Second},
		{"grace", "pod deleted, the application ignores SIGTERM and is killed after the grace period", stubborn,
			func(s *scenario) { s.deletePod("holder", nil) }, expiry},
		{"force", "pod force-deleted (grace period 0), the application ignores SIGTERM", stubborn,
			func(s *scenario) { s.deletePod("holder", new(int64(0))) }, expiry},
		{"sidecar", "only the sidecar receives SIGTERM", nil,
			func(s *scenario) { s.signal("holder", sidecarName, "TERM") }, expiry},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newScenario(t, "exit-"+tt.name)
			s.installForRedis()
			start := func(pod string, args ...string) {
				spec := s.idlePodSpec()
				spec.Containers[0] = s.worker(args...)
				spec.Volumes = []corev1.Volume{s.journalVolume()}
				spec.TerminationGracePeriodSeconds = new(int64(5))
				s.startWatchedPod(pod, spec)
				s.awaitSidecarLog(pod, "watching a container")
			}

			start("holder", tt.app...)
			s.await(time.Minute, "the holder has the lock", eventFrom(journal.Enter, "holder", time.Time{}))
			start("waiter")
			s.awaitQueued("waiter")

			tt.end(s)
			enter := s.await(time.Minute, "the waiter has the lock", eventFrom(journal.Enter, "waiter", time.Time{}))
			s.await(time.Minute, "a holder that still works has had time to write", eventFrom(journal.Beat, "waiter", enter.At.Add(time.Second)))

			elapsed := enter.At.Sub(s.lastHeld("holder"))
			t.Logf("the waiter acquired the lock after %s", elapsed)
			s.recordHandover(tt.event, "plain, release-on-exit", elapsed)
			s.checkMutualExclusion()
			if elapsed > tt.limit {
				t.Errorf("the waiter acquired the lock after %s, want at most %s", elapsed, tt.limit)
			}
		})
	}
}

// lastHeld returns the end of the pod's last hold.
func (s *scenario) lastHeld(pod string) time.Time {
	s.Helper()
	var last time.Time
	for _, h := range journal.Holds(s.events()) {
		if fromPod(journal.Event{Worker: h.Worker}, pod) {
			last = h.To
		}
	}
	return last
}

func evict(s *scenario) {
	err := s.client.PolicyV1().Evictions(s.namespace).Evict(s.ctx(), &policyv1.Eviction{
		ObjectMeta: metav1.ObjectMeta{Name: "holder", Namespace: s.namespace},
	})
	if err != nil {
		s.Fatal(err)
	}
}
