package e2e

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/locksidecar/locksidecar/e2e/journal"
)

// workUntilStopped records its work in the journal. It runs under locksidecar exec, whose
// SIGTERM can also end date.
const workUntilStopped = `
record() { now=$(date +%s%N) && echo "$now $1 pool $LOCK_FENCING_TOKEN $HOSTNAME.1" >>"/journal/$HOSTNAME.log"; }
trap 'record exit; exit' TERM
record enter
while :; do sleep 0.05; record beat; done
`

// Four pods share a semaphore with two permits. One holder is deleted, and the
// sidecar of the other is killed. Each permit passes to one waiter.
func TestSemaphoreAcrossPods(t *testing.T) {
	skipIfShort(t)
	shareSemaphore(newScenario(t, "semaphore"))
}

func shareSemaphore(s *scenario) {
	app := s.script(workUntilStopped)

	// The holders must keep their permits while pods start on the same machine. With this TTL, a renewal may take 8 s.
	app.Command = append([]string{"/opt/locksidecar/locksidecar", "exec", "--limit=2", "--ttl=20s", "pool", "--"}, app.Command...)
	app.VolumeMounts = append(app.VolumeMounts, corev1.VolumeMount{Name: "bin", MountPath: "/opt/locksidecar"})
	spec := s.podSpec(10*time.Second, app)
	spec.RestartPolicy = corev1.RestartPolicyNever
	spec.Volumes = append(spec.Volumes, corev1.Volume{Name: "bin", VolumeSource: corev1.VolumeSource{
		Image: &corev1.ImageVolumeSource{Reference: s.images.sidecar, PullPolicy: corev1.PullNever}}})

	for _, pod := range []string{"a", "b"} {
		s.startPod(pod, spec)
		s.await(time.Minute, pod+" has a permit", eventFrom(journal.Enter, pod, time.Time{}))
	}
	for _, pod := range []string{"c", "d"} {
		s.startPod(pod, spec)
		s.awaitHolders(pod, "a b")
		s.awaitQueued(pod)
	}

	s.deletePod("a", nil)
	s.awaitHolders("d", "b c")
	s.signal("b", sidecarName, "KILL")
	s.awaitHolders("d", "c d")

	entered := s.await(time.Minute, "d works", eventFrom(journal.Enter, "d", time.Time{}))
	s.await(time.Minute, "c still works", eventFrom(journal.Beat, "c", entered.At))
	if got := journal.MaxHolders(s.events()); got != 2 {
		s.Errorf("up to %d pods worked at the same time, want 2; the journal:\n%s", got, s.transcript())
	}
}

// awaitHolders waits until the observer's sidecar reports these holders of the key
// pool, in alphabetical order.
func (s *scenario) awaitHolders(observer, want string) {
	s.Helper()
	s.eventually(time.Minute, observer+" sees the holders "+want, func() (bool, string) {
		body, err := s.execute(s.ctx(), s.namespace, observer, "app", "curl", "-fsS", "127.0.0.1:5625/holders/pool")
		if err != nil {
			return false, err.Error()
		}

		var response struct {
			Holders []struct{ Pod string }
		}
		if err := json.Unmarshal([]byte(body), &response); err != nil {
			s.Fatalf("%v in %s", err, body)
		}

		var pods []string
		for _, holder := range response.Holders {
			pods = append(pods, strings.TrimPrefix(holder.Pod, s.namespace+"/"))
		}
		slices.Sort(pods)
		return strings.Join(pods, " ") == want, body
	})
}
