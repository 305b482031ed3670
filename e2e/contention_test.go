package e2e

import (
	"maps"
	"slices"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/locksidecar/locksidecar/e2e/journal"
)

// curlLoop repeatedly acquires and releases a lock, and records each hold in the
// journal. $worker identifies one run of the script.
const curlLoop = `
url=http://127.0.0.1:5625/locks/job worker=$HOSTNAME.$(date +%s%N)
record() { echo "$(date +%s%N) $1 job $2 $worker" >>"/journal/$worker.log"; }
while :; do
	response=$(curl -fsS -H 'Accept: text/plain' -d wait=20s -d ttl=5s -d "owner=$worker" "$url") || { sleep 0.1; continue; }
	eval "$response"
	record enter "$fencing_token"
	sleep 0.02
	record exit "$fencing_token"
	curl -fsS -X DELETE "$url?fencing_token=$fencing_token"
done
`

// deployment creates a Deployment.
func (s *scenario) deployment(name string, replicas int32, spec corev1.PodSpec) *appsv1.Deployment {
	s.Helper()
	labels := map[string]string{"app": name}
	d, err := s.client.AppsV1().Deployments(s.namespace).Create(s.ctx(), &appsv1.Deployment{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: appsv1.DeploymentSpec{
			Replicas: &replicas,
			Selector: &metav1.LabelSelector{MatchLabels: labels},
			Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: labels}, Spec: spec},
		},
	}, metav1.CreateOptions{})
	if err != nil {
		s.Fatal(err)
	}
	return d
}

// Scenario 1: two replicas compete for one lock with curl.
func TestContentionWithCurl(t *testing.T) {
	s := newScenario(t, "s01-contend")
	s.startContenders(1)

	time.Sleep(time.Minute) // let the replicas compete
	for worker, n := range s.checkContenders() {
		if n < 100 {
			t.Errorf("%s acquired the lock %d times in a minute, want at least 100", worker, n)
		}
	}
}

// startContenders starts two replicas, and waits until each has held the lock atLeast times.
func (s *scenario) startContenders(atLeast int) {
	s.Helper()
	s.deployment("app", 2, s.podSpec(2*time.Second, s.script(curlLoop)))
	s.eventually(2*time.Minute, "both replicas have held the lock", func() (bool, string) {
		counts := slices.Collect(maps.Values(s.grantsByWorker()))
		return len(counts) >= 2 && slices.Min(counts) >= atLeast, s.transcript()
	})
}

// checkContenders checks the replicas' holds, and returns how many each had.
func (s *scenario) checkContenders() map[string]int {
	s.Helper()
	grants := s.grantsByWorker()
	s.Logf("acquisitions: %v", grants)
	s.checkMutualExclusion()
	if len(grants) != 2 {
		s.Errorf("%d scripts acquired the lock, want 2: a container has been restarted", len(grants))
	}
	return grants
}

func (s *scenario) grantsByWorker() map[string]int {
	grants := map[string]int{}
	for _, h := range journal.Holds(s.events()) {
		grants[h.Worker]++
	}
	return grants
}
