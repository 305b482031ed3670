package e2e

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// signal sends a signal from the node to a container's main process.
func (s *scenario) signal(pod, container, signal string) {
	s.Helper()
	if out, err := s.trySignal(pod, container, signal); err != nil {
		s.Fatalf("signal %s to %s of %s: %v\n%s", signal, container, pod, err, out)
	}
}

func (s *scenario) trySignal(pod, container, signal string) (string, error) {
	s.Helper()
	n, err := s.node(s.pod(pod).Spec.NodeName)
	if err != nil {
		return "", err
	}
	script := "kill -" + signal + " $(" + s.pidOf(pod, container) + ")"
	var out strings.Builder
	err = n.CommandContext(s.ctx(), "bash", "-c", script).SetStdout(&out).SetStderr(&out).Run()
	return out.String(), err
}

// pidOf returns a shell command that, run on the node, prints the PID of a
// container's main process.
func (s *scenario) pidOf(pod, container string) string {
	return fmt.Sprintf(`crictl inspect --output go-template --template '{{.info.pid}}' $(crictl ps -q --state running `+
		`--name '^%s$' --label io.kubernetes.pod.name=%s --label io.kubernetes.pod.namespace=%s)`, container, pod, s.namespace)
}

// docker runs a docker command.
func (s *scenario) docker(args ...string) {
	s.Helper()
	if out, err := exec.CommandContext(s.ctx(), "docker", args...).CombinedOutput(); err != nil {
		s.Fatalf("docker %q: %v\n%s", args, err, out)
	}
}

// restartNode restarts a killed node and waits until it is ready.
func (s *scenario) restartNode(name string) {
	if out, err := exec.Command("docker", "start", name).CombinedOutput(); err != nil {
		s.Errorf("docker start %s: %v\n%s", name, err, out)
		return
	}

	const timeout = 2 * time.Minute
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()

	ready := verify.Poll(timeout, time.Second, func() bool {
		node, err := s.client.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
		return err == nil && slices.ContainsFunc(node.Status.Conditions, func(condition corev1.NodeCondition) bool {
			// A recent heartbeat shows that the status is not stale.
			return condition.Type == corev1.NodeReady && condition.Status == corev1.ConditionTrue && time.Since(condition.LastHeartbeatTime.Time) < 10*time.Second
		})
	})
	if !ready {
		s.Errorf("node %s is not ready %v after its restart", name, timeout)
	}
}
