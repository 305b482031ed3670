package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// asAdmin makes kubectl act as the user of newTeam.
const asAdmin = "--as=team-admin"

// newTeam returns a restricted namespace, and gives a user permissions only there.
func newTeam(t *testing.T, name string) helm {
	t.Helper()
	h := newHelm(getCluster(t).newScenario(t, name))
	h.loadExampleImages()
	h.enforceRestricted()
	h.kubectl("create", "rolebinding", "team-admin", "--clusterrole=admin", "--user=team-admin")
	return h
}

// applyAsTeam applies a manifest, which must cause no warning.
func (h helm) applyAsTeam(path string) {
	h.Helper()
	h.kubectl("apply", asAdmin, "--warnings-as-errors", "--filename", path)
}

// Two applications use the manifest in one namespace, as its comment describes.
func TestManifestWithoutChart(t *testing.T) {
	skipIfShort(t)
	h := newTeam(t, "one-manifest")
	first := filepath.Join(examples, "without-chart.yaml")
	text, err := os.ReadFile(first)
	if err != nil {
		t.Fatal(err)
	}
	second := filepath.Join(t.TempDir(), "orders.yaml")
	if err := os.WriteFile(second, []byte(strings.ReplaceAll(string(text), "my-app", "orders")), 0o644); err != nil {
		t.Fatal(err)
	}

	h.applyAsTeam(first)
	h.applyAsTeam(second)
	h.awaitLeader("orders")
	leader := h.awaitLeader("my-app")
	verify.Contains(t, "the Lease", h.kubectl("get", "lease", "my-app-leader"), h.namespace+"/"+leader)
	if _, err := h.execute(h.ctx(), h.namespace, leader, "app", "sh", "-c", "test ! -e /var/run/secrets/kubernetes.io"); err != nil {
		t.Errorf("the application has a service account token: %v", err)
	}

	// A handover needs the permissions of both pods.
	h.kubectl("delete", asAdmin, "--filename", second)
	h.replaceLeader("my-app")
}

// Two Jobs of the CronJob each run once, although each has two pods.
func TestCronJobWithoutChart(t *testing.T) {
	skipIfShort(t)
	h := newTeam(t, "direct")
	h.applyAsTeam(filepath.Join(examples, "cronjob-without-chart.yaml"))

	jobs := []string{"first", "second"}
	for _, name := range jobs {
		h.createJob("my-job", name, 2)
	}
	for _, name := range jobs {
		h.awaitJobNamed(name)
		log := h.kubectl("logs", "--selector="+batchv1.JobNameLabel+"="+name, "--tail=-1")
		if runs := strings.Count("\n"+log, "\nlocksidecar v"); runs != 1 {
			t.Errorf("the Job %s ran its command %d times, want once:\n%s", name, runs, log)
		}
	}
}

// createJob creates a Job from a CronJob's template, as kubectl create job --from does.
func (s *scenario) createJob(cronJob, name string, pods int32) {
	s.Helper()
	cron, err := s.client.BatchV1().CronJobs(s.namespace).Get(s.ctx(), cronJob, metav1.GetOptions{})
	if err != nil {
		s.Fatal(err)
	}

	job := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: cron.Spec.JobTemplate.Spec}
	job.Spec.Parallelism = &pods
	job.Spec.Completions = &pods
	if _, err := s.client.BatchV1().Jobs(s.namespace).Create(s.ctx(), job, metav1.CreateOptions{}); err != nil {
		s.Fatal(err)
	}
}

func (s *scenario) awaitJobNamed(name string) {
	s.Helper()
	s.awaitJob(90*time.Second, func() (*batchv1.Job, error) {
		return s.client.BatchV1().Jobs(s.namespace).Get(s.ctx(), name, metav1.GetOptions{})
	})
}
