package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/locksidecar/locksidecar/e2e/journal"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// crashingHolder acquires the lock $KEY and exits without a release: at once, or after some work.
// Its child works until the kernel kills it.
const crashingHolder = `
	[ -e /journal/stop ] && exec sleep 100000
	run=$(date +%s%N)
	case $KEY in stable) owner=app;; random) owner=$run;; esac
	until grant=$(curl -fsS -H 'Accept: text/plain' -d "wait=forever${owner:+&owner=$owner}" "$LOCKSIDECAR_URL/locks/$KEY"); do sleep 0.1; done
	eval "$grant"
	record() { at=$(date +%s%N) && echo "$at $1 $KEY $fencing_token $HOSTNAME.$run" >>"/journal/$HOSTNAME.log"; }
	record enter
	while :; do record beat; sleep 0.02; done &
	case $((run / 1000 % 3)) in 1) sleep 0.1;; 2) sleep 0.7;; esac
	exit 1`

// Containers crash again and again while they hold a lock. The test has its own cluster, whose
// kubelet restarts them after a second instead of backing off.
func TestManyContainerRestarts(t *testing.T) {
	skipIfShort(t)
	const restartsPerKey = 70
	keys := []string{"none", "stable", "random"} // named for their owner

	c := &kindCluster{kubeletConfig: "crashLoopBackOff: {maxContainerRestartPeriod: 1s}\n"}
	t.Cleanup(func() {
		if err := c.tearDown(); err != nil {
			t.Error(err)
		}
	})
	if err := c.setUp(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	s := c.newScenario(t, "restarts")
	s.useDedicatedRedis("--save", "")
	s.installForRedis()

	var pods []string
	for _, key := range keys {
		spec := s.idlePodSpec()
		spec.Containers[0] = s.script(crashingHolder)
		spec.Containers[0].Env = []corev1.EnvVar{{Name: "KEY", Value: key}}
		spec.Volumes = []corev1.Volume{s.journalVolume()}
		for replica := range 2 {
			pods = append(pods, fmt.Sprint(key, "-", replica))
			s.startWatchedPod(pods[len(pods)-1], spec)
		}
	}

	holdsOf := func(key string) []journal.Hold {
		return slices.DeleteFunc(journal.Holds(s.events()), func(h journal.Hold) bool { return h.Key != key })
	}
	for _, key := range keys {
		s.eventually(10*time.Minute, "enough holders of "+key+" have crashed", func() (bool, string) {
			holds := len(holdsOf(key))
			return holds >= restartsPerKey, fmt.Sprint(holds, " holds")
		})
	}

	// Each container now crashes at most once more, and then acquires nothing.
	verify.NoError(t, os.WriteFile(filepath.Join(s.dir, "stop"), nil, 0o644))
	for _, pod := range pods {
		s.eventually(time.Minute, pod+" is idle and holds no lock", func() (bool, string) {
			out, err := s.execute(s.ctx(), s.namespace, pod, "app", "sh", "-c", `grep -q 100000 /proc/1/cmdline && ! grep -q curl /proc/1/cmdline && curl -fsS localhost:5626/metrics`)
			return err == nil && strings.Contains(out, "\nlocksidecar_locks_held 0\n"), fmt.Sprint(err, s.sidecarLog(pod))
		})
	}
	for _, key := range keys {
		if _, err := s.execute(s.ctx(), s.namespace, pods[0], "app", "curl", "-fsS", "-d", "wait=2s", "localhost:5625/locks/"+key); err != nil {
			t.Errorf("the lock %s was left behind: %v", key, err)
		}
	}

	// With a stable owner, the next run can get the same grant, so its fencing token need not rise.
	if overlap := journal.Overlap(s.events()); overlap > 0 {
		t.Errorf("two holds overlap for %s; the journal:\n%s", overlap, s.transcript())
	}

	var restarts int
	var logs string
	for _, pod := range pods {
		restarts += int(containerStatus(s.pod(pod), "app").RestartCount)
		logs += s.sidecarLog(pod)
	}
	atExit := strings.Count(logs, "the container has exited")
	verify.AtLeast(t, "restarts", restarts, len(keys)*restartsPerKey)
	verify.AtLeast(t, "releases at an exit", atExit, restartsPerKey)
	t.Logf("%d restarts, %d releases at an exit, %d at a restart, %d warnings of a missing hook",
		restarts, atExit, strings.Count(logs, "before the container started"), strings.Count(logs, "no container is watched"))
	for _, key := range keys {
		events := slices.DeleteFunc(s.events(), func(e journal.Event) bool { return e.Key != key })
		gaps := slices.Sorted(slices.Values(journal.Gaps(events)))
		t.Logf("owner %s: %d holds; between two, a median of %s and at most %s", key, len(gaps)+1, gaps[len(gaps)/2], gaps[len(gaps)-1])
	}
}
