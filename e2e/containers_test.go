package e2e

import (
	"bufio"
	"fmt"
	"net/http"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// The pods have only the label. Their nodes need cgroup v2, alone or beside v1.
func TestEachContainerReleasesItsOwnLocks(t *testing.T) {
	skipIfShort(t)
	for _, volume := range []string{"emptyDir", "image"} {
		t.Run(volume, func(t *testing.T) {
			s := newScenario(t, "containers-"+strings.ToLower(volume))
			s.enforceRestricted()
			h := s.installForRedis("binVolume=" + volume)

			// A restarted container does not ask for its lock again.
			only := s.idlePodSpec()
			only.Containers[0].Command = []string{"sh", "-c", `trap 'exit 1' USR1; sleep 100000 & wait`}
			only.Containers[0].Env = []corev1.EnvVar{{Name: "GODEBUG", Value: "tlsrsakex=1"}, {Name: "GOMEMLIMIT", Value: "512Mi"}}
			s.startLabelledPod("only", nil, only)
			verify.NoError(t, s.awaitReady(s.ctx(), s.namespace, "only", 2*time.Minute))

			post := func(pod, container, key, wait string) error {
				_, err := s.execute(s.ctx(), s.namespace, pod, container, "curl", "-fsS", "-d", "wait="+wait, "localhost:5625/locks/"+key)
				return err
			}
			verify.NoError(t, post("only", "app", "only", "1m")) // this outlasts the restart guard

			several := *only.DeepCopy()
			several.Containers = append(several.Containers, several.Containers[0])
			several.Containers[1].Name = "second"
			several.InitContainers = []corev1.Container{several.Containers[0]}
			several.InitContainers[0].Name = "migrate"
			several.InitContainers[0].Command = []string{"curl", "-fsS", "-o", "/dev/null", "-w", "%{time_total}s", "-X", "POST", "localhost:5625/locks/init"}
			s.startLabelledPod("several", nil, several)
			s.startLabelledPod("rival", nil, s.idlePodSpec())
			for _, pod := range []string{"several", "rival"} {
				verify.NoError(t, s.awaitReady(s.ctx(), s.namespace, pod, 2*time.Minute))
			}

			took, err := time.ParseDuration(h.kubectl("logs", "several", "--container", "migrate"))
			if err != nil || took >= 4*time.Second {
				t.Errorf("the init container's POST took %s (%v), want no wait for a hook", took, err)
			}

			verify.NoError(t, post("several", "app", "app", "0s"))
			verify.NoError(t, post("several", "app", "read", "0s"))
			verify.NoError(t, post("several", "second", "second", "0s"))
			_, err = s.execute(s.ctx(), s.namespace, "several", "second", "curl", "-fsS", "localhost:5625/locks/read")
			verify.NoError(t, err)
			for _, pod := range []string{"only", "several"} {
				s.addDebugContainer(pod)
				verify.NoError(t, post(pod, "debug", "debug-"+pod, "0s"))
				h.forward(pod, http.MethodPost, "forward-"+pod)
			}
			h.forward("only", http.MethodGet, "only")

			crash := func(pod, container string, released ...string) {
				s.signal(pod, container, "USR1")
				for _, key := range released {
					if err := post("rival", "app", key, handoverLimit.String()); err != nil {
						t.Errorf("%s is still held after the crash of %s in %s: %v", key, container, pod, err)
					}
				}
				s.eventually(time.Minute, container+" has restarted", func() (bool, string) {
					status := containerStatus(s.pod(pod), container)
					return status.RestartCount == 1 && status.Ready, asJSON(status)
				})
			}
			crash("only", "app", "only")
			crash("several", "app", "app")
			for _, key := range []string{"init", "read", "second", "debug-only", "debug-several", "forward-only", "forward-several"} {
				if post("rival", "app", key, "0s") == nil {
					t.Errorf("%s has passed on, want it to stay held", key)
				}
			}
			crash("several", "second", "read", "second")

			// The hooks have run four times. Their binary in the page cache would add over 15 MiB.
			s.eventually(time.Minute, "the sidecar's working set is under 14 MiB", func() (bool, string) {
				bytes := s.workingSet("several")
				return bytes > 0 && bytes < 14<<20, fmt.Sprint(bytes)
			})

			s.awaitSidecarLog("several", `"hook":"/.locksidecar/bin/locksidecar release-on-exit"`)
			output, err := s.execute(s.ctx(), s.namespace, "several", "app", "sh", "-c", "/.locksidecar/bin/locksidecar release-on-exit 2>&1")
			verify.NoError(t, err)
			verify.Equal(t, "output of the repeated hook", output, "")
		})
	}
}

// workingSet returns the sidecar's memory in bytes, as autoscalers see it, or 0.
func (s *scenario) workingSet(pod string) int {
	metrics, _ := s.client.CoreV1().RESTClient().Get().AbsPath("/api/v1/nodes", s.pod(pod).Spec.NodeName, "proxy/metrics/resource").DoRaw(s.ctx())
	pattern := fmt.Sprintf(`container_memory_working_set_bytes{container=%q,namespace=%q,pod=%q} (\S+)`, sidecarName, s.namespace, pod)
	match := regexp.MustCompile(pattern).FindSubmatch(metrics)
	if match == nil {
		return 0
	}

	bytes, _ := strconv.ParseFloat(string(match[1]), 64)
	return int(bytes)
}

// addDebugContainer does what kubectl debug does.
func (s *scenario) addDebugContainer(pod string) {
	s.Helper()
	debug := corev1.EphemeralContainer{EphemeralContainerCommon: corev1.EphemeralContainerCommon(s.idlePodSpec().Containers[0])}
	debug.Name = "debug"
	s.eventually(time.Minute, pod+" has a debug container", func() (bool, string) {
		p := s.pod(pod)
		if len(p.Spec.EphemeralContainers) == 0 {
			p.Spec.EphemeralContainers = []corev1.EphemeralContainer{debug}
			_, err := s.client.CoreV1().Pods(s.namespace).UpdateEphemeralContainers(s.ctx(), pod, p, metav1.UpdateOptions{})
			return false, asJSON(err)
		}

		statuses := p.Status.EphemeralContainerStatuses
		return len(statuses) > 0 && statuses[0].State.Running != nil, asJSON(statuses)
	})
}

// forward sends a request for a lock through kubectl port-forward. It must succeed.
func (h helm) forward(pod, method, key string) {
	h.Helper()
	cmd := exec.Command(h.kubectlProgram(), "port-forward", "--kubeconfig", h.kubeconfig, "--namespace", h.namespace, pod, ":5625")
	output, err := cmd.StdoutPipe()
	verify.NoError(h, err)
	verify.NoError(h, cmd.Start())
	defer func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}()

	line, err := bufio.NewReader(output).ReadString('\n')
	verify.NoError(h, err)
	url := "http://" + regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(line) + "/locks/" + key
	if out, err := exec.CommandContext(h.ctx(), "curl", "-fsS", "--noproxy", "*", "-X", method, url).CombinedOutput(); err != nil {
		h.Fatalf("%s %s: %v\n%s", method, url, err, out)
	}
}
