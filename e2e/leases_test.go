package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// leasesPerNamespace is the chart value that keeps each namespace's Leases in that namespace.
// The values with which the guide installs the chart for Leases.
const (
	leasesPerNamespace = "store.kubernetes.leaseNamespace=$(POD_NAMESPACE)"
	guideTTL           = "locks.ttl=2m"
)

// installForLeases installs a release that keeps the scenario's locks in Leases, by default in
// the namespace of release. It has the scenario's name, and is removed when the test ends.
func installForLeases(s, release *scenario, overrides ...string) helm {
	s.Helper()
	return installChartForLeases("../charts/locksidecar", s, release, overrides...)
}

func installChartForLeases(chart string, s, release *scenario, overrides ...string) helm {
	s.Helper()
	h := newHelm(release)
	store := []string{"store.type=kubernetes", "store.kubernetes.namespaces={" + s.namespace + "}"}
	values := helm{scenario: s}.values(append(store, overrides...)...)
	h.installUntilCleanup(s.namespace, chart, values)

	if slices.Contains(overrides, guideTTL) {
		s.awaitInjection("2m")
	} else {
		s.awaitInjection("30s")
	}
	return h
}

// newLeaseScenario returns a scenario without Redis, whose pods get the chart's
// sidecar for the Kubernetes store.
func newLeaseScenario(t *testing.T, name string) *scenario {
	t.Helper()
	s := getCluster(t).newScenario(t, "leases-"+name)
	installForLeases(s, s)

	// The scenarios copy the sidecar into pods that have no hook.
	injected, err := s.dryRun(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{Labels: injectLabel, Annotations: noReleaseOnExit}, Spec: s.idlePodSpec()})
	if err != nil {
		t.Fatal(err)
	}
	s.injected = injected
	return s
}

// The shortest route: install the chart, label a pod, curl.
func TestChartWithLeases(t *testing.T) {
	s := getCluster(t).newScenario(t, "leases-chart")
	h := installForLeases(s, s.newScenario(t, "leases-release"))
	s.enforceRestricted()

	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "web", Labels: injectLabel}, Spec: s.idlePodSpec()}
	if _, err := s.client.CoreV1().Pods(s.namespace).Create(s.ctx(), pod, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	h.run("test", s.namespace, "--timeout", "2m")
	if err := s.awaitReady(s.ctx(), s.namespace, "web", time.Minute); err != nil {
		t.Fatal(err)
	}

	if _, err := s.execute(s.ctx(), s.namespace, "web", "app", "curl", "-fsS", "-d", "wait=30s", "localhost:5625/locks/demo"); err != nil {
		t.Fatal(err)
	}
	if leases := h.kubectl("get", "leases"); !strings.Contains(leases, s.namespace+"/web") {
		t.Errorf("got Leases\n%s\nwant one that the pod web holds", leases)
	}
	if _, err := s.execute(s.ctx(), s.namespace, "web", "app", "sh", "-c", "test ! -e /var/run/secrets/kubernetes.io"); err != nil {
		t.Errorf("the application has a service account token: %v", err)
	}

	t.Run("another program's Lease", func(t *testing.T) {
		h := h.forSubtest(t)
		h.kubectl("create", "--filename", "testdata/lease.yaml")
		out, err := h.try(h.kubectlProgram(), "delete", "lease", "scheduler", "--as=system:serviceaccount:"+s.namespace+":default")
		if err == nil || !strings.Contains(out, "store.kubernetes.otherLeases") {
			t.Errorf("deleting it as the pod's account returned %v, want the policy's denial:\n%s", err, out)
		}
	})

	t.Run("a missing permission", func(t *testing.T) {
		h := h.forSubtest(t)
		role := strings.TrimSpace(h.kubectl("get", "roles", "--output=name"))
		h.kubectl("patch", role, "--type=json", "--patch", `[{"op": "remove", "path": "/rules/0/verbs/2"}]`)
		_, err := h.try(h.program, "test", s.namespace, "--timeout", "2m")
		out := h.testLogs(s.namespace)
		if err == nil || !strings.Contains(out, " watch ") || !strings.Contains(out, "store.kubernetes.serviceAccounts") {
			t.Errorf("helm test returned %v, want it to fail with the verb and the remedy:\n%s", err, out)
		}
	})
}

// TestLeaseStore repeats scenarios on the Kubernetes store. They run one at a time,
// because each needs a responsive API server.
func TestLeaseStore(t *testing.T) {
	skipIfShort(t)

	t.Run("contention", func(t *testing.T) {
		s := newLeaseScenario(t, "contend")
		s.startContenders(50)
		s.checkContenders()
	})
	t.Run("semaphore", func(t *testing.T) { shareSemaphore(newLeaseScenario(t, "semaphore")) })
	t.Run("jobs", func(t *testing.T) { completeJobs(newLeaseScenario(t, "job"), 15*time.Second) })

	for name, bind := range map[string]string{"plain": "-bind=false", "bound": "-bind=true"} {
		t.Run("holder deleted, "+name, func(t *testing.T) {
			elapsed := deleteHolder(newLeaseScenario(t, "delete-"+name), bind)
			t.Logf("the waiter acquired the lock %s after the application exited", elapsed)
			if elapsed > ttl/2 {
				t.Errorf("the handover took %s, want at most %s: the lock must be released, not expire", elapsed, ttl/2)
			}
		})
	}
}
