package e2e

import (
	"strings"
	"testing"
)

// A user with rights in only one namespace adds the sidecar to each kind of
// workload, in a cluster that has no MutatingAdmissionPolicy.
func TestKustomizeWithoutPolicyAPI(t *testing.T) {
	skipIfShort(t)
	c := &kindCluster{
		featureGates: map[string]bool{"MutatingAdmissionPolicy": false},
		runtimeConfig: map[string]string{
			"admissionregistration.k8s.io/v1/mutatingadmissionpolicies":       "false",
			"admissionregistration.k8s.io/v1/mutatingadmissionpolicybindings": "false",
		},
	}
	t.Cleanup(func() {
		if err := c.tearDown(); err != nil {
			t.Error(err)
		}
	})
	if err := c.setUp(t.Context(), 1); err != nil {
		t.Fatal(err)
	}

	h := newHelm(c.newScenario(t, "kustomize"))
	if served := h.kubectl("get", "--raw", "/apis/admissionregistration.k8s.io/v1"); strings.Contains(served, "MutatingAdmissionPolicy") {
		t.Fatalf("the API server still serves MutatingAdmissionPolicy: %s", served)
	}

	h.loadExampleImages()
	h.apply("redis.yaml")
	if _, err := c.startRedis(t.Context(), h.namespace, "protected", "--requirepass", "e2e"); err != nil {
		t.Fatal(err)
	}

	h.kubectl("create", "rolebinding", "developer", "--clusterrole=edit", "--user=developer")
	h.kubectl("apply", "--as=developer", "--kustomize", examples+"/kustomize")
	h.kubectl("apply", "--as=developer", "--kustomize", "testdata/kustomize")
	h.kubectl("create", "job", "cronjob", "--from=cronjob/cronjob")

	for _, app := range []string{"statefulset", "daemonset", "job", "cronjob"} {
		h.awaitLog(app, "locked by http://127.0.0.1:5625", 1)
	}
	h.kubectl("wait", "--for=condition=Complete", "--timeout=1m", "job/job", "job/cronjob")
	h.kubectl("rollout", "status", "--timeout=1m", "deployment/leader")
	if leaders := h.awaitLog("leader", leaderMessage, 1); len(leaders) != 1 {
		t.Errorf("leaders = %q, want exactly one", leaders)
	}

	for line := range strings.Lines(h.kubectl("apply", "--as=developer", "--kustomize", examples+"/kustomize")) {
		if !strings.HasSuffix(line, " unchanged\n") {
			t.Errorf("second apply: got %q, want unchanged", line)
		}
	}
}
