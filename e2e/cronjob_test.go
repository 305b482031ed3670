package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// lateAndRetried is the script of the CronJob's pods. Those of the first tick start more than
// half a period late, so their retry begins after the next tick. Each tick's first run fails.
const lateAndRetried = `
	[ -e /journal/first ] || echo "$JOB_NAME" >/journal/first
	if grep -qx "$JOB_NAME" /journal/first; then sleep 35; fi
	exec /opt/locksidecar/locksidecar exec --verbose --id "$JOB_NAME" report -- sh -c '
		runs=/journal/$LOCK_RUN_ID.runs
		[ -e "$runs" ] || { echo failed >"$runs"; exit 1; }
		echo succeeded >>"$runs"'`

// A CronJob whose pods start late and are retried runs each tick once.
func TestCronJobRunsEachTickOnce(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	t.Run("redis", func(t *testing.T) {
		t.Parallel()
		runEachTickOnce(newScenario(t, "cronjob"))
	})
	t.Run("leases", func(t *testing.T) {
		t.Parallel()
		runEachTickOnce(newLeaseScenario(t, "cronjob"))
	})
}

func runEachTickOnce(s *scenario) {
	const ticks = 2

	cron := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Name: "report"}, Spec: batchv1.CronJobSpec{
		Schedule:                   "* * * * *",
		SuccessfulJobsHistoryLimit: new(int32(10)),
		JobTemplate: batchv1.JobTemplateSpec{Spec: batchv1.JobSpec{
			Parallelism: new(int32(2)),
			Completions: new(int32(2)),
			Template:    corev1.PodTemplateSpec{Spec: s.lateAndRetriedPodSpec()},
		}},
	}}
	if _, err := s.client.BatchV1().CronJobs(s.namespace).Create(s.ctx(), cron, metav1.CreateOptions{}); err != nil {
		s.Fatal(err)
	}

	for tick := range ticks {
		_, job := s.awaitJob(5*time.Minute, func() (*batchv1.Job, error) { return s.jobOfTick(tick) })
		runs, err := os.ReadFile(filepath.Join(s.dir, job.Name+".runs"))
		if want := "failed\nsucceeded\n"; string(runs) != want {
			s.Errorf("runs of %s = %q (%v), want %q", job.Name, runs, err, want)
		}
	}
}

func (s *scenario) lateAndRetriedPodSpec() corev1.PodSpec {
	binary := corev1.VolumeMount{Name: "binary", MountPath: "/opt/locksidecar"}
	jobName := &corev1.ObjectFieldSelector{FieldPath: fmt.Sprintf("metadata.labels['%s']", batchv1.JobNameLabel)}

	app := s.script(lateAndRetried)
	app.Env = append(app.Env, corev1.EnvVar{Name: "JOB_NAME", ValueFrom: &corev1.EnvVarSource{FieldRef: jobName}})
	app.VolumeMounts = append(app.VolumeMounts, binary)

	spec := s.podSpec(30*time.Second, app)
	spec.RestartPolicy = corev1.RestartPolicyNever
	spec.Volumes = append(spec.Volumes, corev1.Volume{Name: binary.Name, VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}})
	spec.InitContainers = append(spec.InitContainers, corev1.Container{
		Name: "install", Image: s.images.sidecar, ImagePullPolicy: corev1.PullNever,
		Args:            []string{"install", binary.MountPath},
		SecurityContext: restricted(),
		VolumeMounts:    []corev1.VolumeMount{binary},
	})
	return spec
}

// jobOfTick returns nil if the CronJob has not created that Job yet.
func (s *scenario) jobOfTick(tick int) (*batchv1.Job, error) {
	list, err := s.client.BatchV1().Jobs(s.namespace).List(s.ctx(), metav1.ListOptions{})
	if err != nil || len(list.Items) <= tick {
		return nil, err
	}

	// A Job's name ends with its scheduled time.
	slices.SortFunc(list.Items, func(a, b batchv1.Job) int { return strings.Compare(a.Name, b.Name) })
	return &list.Items[tick], nil
}
