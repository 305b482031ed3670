package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/locksidecar/locksidecar/e2e/journal"
)

// startHolderAndWaiter starts a pod that holds the lock and a pod that waits for it.
func (s *scenario) startHolderAndWaiter(holder, waiter corev1.PodSpec) {
	s.Helper()
	s.startPod("holder", holder)
	s.await(time.Minute, "the holder has the lock", eventFrom(journal.Enter, "holder", time.Time{}))
	s.startPod("waiter", waiter)
	s.await(time.Minute, "the waiter has started", eventFrom(journal.Start, "waiter", time.Time{}))
	s.awaitQueued("waiter")
}

// awaitQueued waits until the pod's sidecar has a waiting request.
func (s *scenario) awaitQueued(pod string) {
	s.Helper()
	s.eventually(30*time.Second, pod+" waits for the lock", func() (bool, string) {
		out, err := s.execute(s.ctx(), s.namespace, pod, sidecarName, "/locksidecar", "ls", "-o", "json")
		if err != nil {
			return false, err.Error()
		}
		return hasWaiter(out), out
	})
}

// Scenario 2: the holder's pod is deleted. The application exits 200 ms after
// SIGTERM without releasing the lock. The test uses the median of three runs,
// because a busy kubelet is occasionally late.
func TestHolderPodDeleted(t *testing.T) {
	for name, bind := range map[string]string{"plain": "-bind=false", "bound": "-bind=true"} {
		t.Run(name, func(t *testing.T) {
			var times []time.Duration
			for range 3 {
				s := newScenario(t, "s02-delete-"+name)
				elapsed := deleteHolder(s, bind)
				s.recordHandover("pod deleted, the application exits 200 ms after SIGTERM", name, elapsed)
				times = append(times, elapsed)
			}
			slices.Sort(times)
			t.Logf("the waiter acquired the lock %s after the application exited", times)
			if times[1] > 500*time.Millisecond {
				t.Errorf("the waiter acquired the lock %s after the application exited, want at most 500ms", times[1])
			}
		})
	}
}

// deleteHolder returns the time from the application's exit to the waiter's grant.
func deleteHolder(s *scenario, bind string) time.Duration {
	s.startHolderAndWaiter(
		s.podSpec(30*time.Second, s.worker(bind, "-exit-delay=200ms")),
		s.podSpec(30*time.Second, s.worker(bind)))

	s.deletePod("holder", nil)
	term := s.await(10*time.Second, "SIGTERM has arrived", eventFrom(journal.Term, "holder", time.Time{}))
	end := s.await(10*time.Second, "the application has exited", eventFrom(journal.End, "holder", time.Time{}))
	enter := s.await(10*time.Second, "the waiter has the lock", eventFrom(journal.Enter, "waiter", time.Time{}))
	s.checkMutualExclusion()
	if worked := end.At.Sub(term.At); worked < 200*time.Millisecond {
		s.Errorf("the application exited %s after SIGTERM, want at least 200ms", worked)
	}

	elapsed := enter.At.Sub(end.At)
	if elapsed < 0 {
		s.Errorf("the waiter acquired the lock %s before the application exited, want after", -elapsed)
	}
	return elapsed
}

// Scenario 5: the holder's application crashes. The test uses the median of three runs.
func TestApplicationCrash(t *testing.T) {
	var times []time.Duration
	for range 3 {
		times = append(times, crashHolder(t))
	}
	slices.Sort(times)
	t.Logf("the waiter acquired the lock %s after the crash", times)
	if times[1] > 250*time.Millisecond {
		t.Errorf("the waiter acquired the lock %s after the crash, want at most 250ms", times[1])
	}
}

func crashHolder(t *testing.T) time.Duration {
	s := newScenario(t, "s05-crash")
	s.startHolderAndWaiter(
		s.podSpec(5*time.Second, s.worker("-bind")),
		s.podSpec(5*time.Second, s.worker("-bind", "-hold=1s", "-rounds=1")))

	s.signal("holder", "app", "KILL")
	enter := s.await(10*time.Second, "the waiter has the lock", eventFrom(journal.Enter, "waiter", time.Time{}))
	crash := s.lastHeld("holder")
	elapsed := enter.At.Sub(crash)
	s.recordHandover("the application crashes", "bound", elapsed)
	s.await(time.Minute, "the restarted application has the lock", eventFrom(journal.Enter, "holder", crash))
	s.checkMutualExclusion()
	if n := containerStatus(s.pod("holder"), sidecarName).RestartCount; n != 0 {
		t.Errorf("the sidecar was restarted %d times, want 0", n)
	}
	return elapsed
}

// hasWaiter reports whether the output of locksidecar ls -o json lists a waiter.
func hasWaiter(list string) bool { return strings.Contains(list, `"state":"waiting"`) }
