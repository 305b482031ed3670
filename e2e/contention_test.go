package e2e

import (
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
	contend(newScenario(t, "s01-contend"), time.Minute, 100)
}

// contend lets two replicas compete. Each must acquire the lock atLeast times.
func contend(s *scenario, period time.Duration, atLeast int) {
	s.deployment("app", 2, s.podSpec(2*time.Second, s.script(curlLoop)))
	workers := func() map[string]int {
		grants := map[string]int{}
		for _, h := range journal.Holds(s.events()) {
			grants[h.Worker]++
		}
		return grants
	}

	s.eventually(time.Minute, "both replicas have held the lock", func() (bool, string) {
		return len(workers()) == 2, s.transcript()
	})

	time.Sleep(period) // let the replicas compete
	grants := workers()
	s.checkMutualExclusion()
	for worker, n := range grants {
		s.Logf("%s acquired the lock %d times", worker, n)
		if n < atLeast {
			s.Errorf("%s acquired the lock %d times in %s, want at least %d", worker, n, period, atLeast)
		}
	}
	if len(grants) != 2 {
		s.Errorf("%d scripts acquired the lock, want 2: a container has been restarted", len(grants))
	}
}
