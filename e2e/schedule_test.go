package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/locksidecar/locksidecar/e2e/journal"
)

const (
	// A killed pod's two locks must expire before the next tick, which would replace its own.
	tickPeriod  = 30 * time.Second
	scheduleTTL = "8s"

	// scheduledRun records a run in the journal, with POD.TICK as the worker. It lasts as long
	// as the file "unfinished" exists, also after SIGTERM.
	scheduledRun = `
		trap '' TERM
		record() { echo "$(date +%s%N) $1 $LOCK_KEY $LOCK_FENCING_TOKEN $HOSTNAME.$LOCK_RUN_ID" >>"/journal/$HOSTNAME.log"; }
		record enter
		while [ -e /journal/unfinished ]; do record beat; sleep 0.2; done
		record exit`
)

// The example's three replicas run each tick once, through a rolling update and a killed pod.
// The test is not parallel, because other scenarios could delay a renewal beyond the short TTL.
func TestScheduleExample(t *testing.T) {
	skipIfShort(t)
	s := getCluster(t).newScenario(t, "schedule")
	s.loadExampleImages()
	h := installForLeases(s, s, leasesPerNamespace)
	deployment := s.startScheduleExample()
	h.kubectl("rollout", "status", "--timeout=2m", deployment)

	// A run whose pod is replaced finishes in that pod.
	replaced, finish := s.awaitUnfinishedRun()
	h.kubectl("rollout", "restart", deployment)
	h.kubectl("wait", "--for=jsonpath={.metadata.deletionTimestamp}", "--timeout=2m", "pod/"+replaced.pod)
	s.await(time.Minute, "the run outlasts SIGTERM", eventFrom(journal.Beat, replaced.pod, time.Now().Add(2*time.Second)))
	finish()
	if pod := s.awaitSuccess(replaced.tick); pod != replaced.pod {
		t.Errorf("%s finished the tick %s, want %s, which began it", pod, replaced.tick, replaced.pod)
	}
	h.kubectl("rollout", "status", "--timeout=2m", deployment)

	// The sidecar is stopped first, so that it releases nothing, as on a node that fails.
	killed, finish := s.awaitUnfinishedRun()
	s.signal(killed.pod, sidecarName, "STOP")
	s.signal(killed.pod, "app", "KILL")
	s.deletePod(killed.pod, new(int64(0)))
	finish()
	if pod := s.awaitSuccess(killed.tick); pod == killed.pod {
		t.Errorf("the killed pod %s finished the tick %s, want another pod", pod, killed.tick)
	}

	s.awaitSuccess(killed.tick.Add(tickPeriod))
	s.checkMutualExclusion()
	s.checkTicksRanOnce(killed)
	t.Logf("the journal:\n%s", s.transcript())
}

// startScheduleExample creates the example's Deployment with frequent ticks, a short TTL and a
// command that writes the journal. It returns the name for kubectl.
func (s *scenario) startScheduleExample() string {
	s.Helper()
	var d appsv1.Deployment
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(s.manifests("schedule.yaml")[0].Object, &d); err != nil {
		s.Fatal(err)
	}

	pod := &d.Spec.Template
	pod.Annotations["locksidecar.io/ttl"] = scheduleTTL
	pod.Spec.Volumes = []corev1.Volume{s.journalVolume()}

	app := &pod.Spec.Containers[0]
	expression := slices.Index(app.Command, "--") - 1
	app.Command[expression] = "@every " + tickPeriod.String()
	app.Args = []string{"sh", "-c", scheduledRun}
	app.VolumeMounts = s.worker().VolumeMounts

	if _, err := s.client.AppsV1().Deployments(s.namespace).Create(s.ctx(), &d, metav1.CreateOptions{}); err != nil {
		s.Fatal(err)
	}
	return "deployment/" + d.Name
}

// tickRun is one pod's run of a tick.
type tickRun struct {
	pod  string
	tick time.Time
}

func (s *scenario) runOf(worker string) tickRun {
	s.Helper()
	pod, id, _ := strings.Cut(worker, ".")
	tick, err := time.Parse(time.RFC3339, id)
	if err != nil {
		s.Fatalf("LOCK_RUN_ID: %v", err)
	}
	return tickRun{pod, tick}
}

// awaitUnfinishedRun lets one tick succeed, and waits for the run of the next. That run
// begins on time, and lasts until finish is called.
func (s *scenario) awaitUnfinishedRun() (run tickRun, finish func()) {
	s.Helper()
	// A new pod needs a moment to start its schedule, which then waits for the next tick.
	healthy := time.Now().Add(5 * time.Second).Truncate(tickPeriod).Add(tickPeriod)
	s.awaitSuccess(healthy)

	file := filepath.Join(s.dir, "unfinished")
	if err := os.WriteFile(file, nil, 0o644); err != nil {
		s.Fatal(err)
	}
	beat := s.await(2*tickPeriod, "the next run begins", func(e journal.Event) bool {
		return e.Kind == journal.Beat && s.runOf(e.Worker).tick.After(healthy)
	})

	return s.runOf(beat.Worker), func() {
		if err := os.Remove(file); err != nil {
			s.Fatal(err)
		}
	}
}

// awaitSuccess returns the pod that finished the tick.
func (s *scenario) awaitSuccess(tick time.Time) (pod string) {
	s.Helper()
	exit := s.await(2*tickPeriod, "a run of "+tick.Format(time.RFC3339)+" succeeds", func(e journal.Event) bool {
		return e.Kind == journal.Exit && s.runOf(e.Worker).tick.Equal(tick)
	})
	return s.runOf(exit.Worker).pod
}

// checkTicksRanOnce checks that no run began early, and that all but the killed one succeeded
// with a tick of their own.
func (s *scenario) checkTicksRanOnce(killed tickRun) {
	s.Helper()
	succeeded := map[time.Time]string{}
	for _, hold := range journal.Holds(s.events()) {
		run := s.runOf(hold.Worker)
		if hold.From.Before(run.tick) {
			s.Errorf("%s, which is before its tick", hold)
		}
		if run == killed {
			continue
		}

		if !hold.Ended {
			s.Errorf("%s, and did not finish", hold)
		}
		if pod, found := succeeded[run.tick]; found {
			s.Errorf("%s, although that tick had succeeded in %s", hold, pod)
		}
		succeeded[run.tick] = run.pod
	}
}
