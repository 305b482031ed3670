package e2e

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// redisNamespace is the namespace of the Redis that scenarios share.
const redisNamespace = "e2e-redis"

var redisOnce struct {
	sync.Once
	address string
	err     error
}

// sharedRedis returns the address of the Redis server for scenarios that do not disrupt it.
func sharedRedis(t *testing.T) string {
	t.Helper()
	redisOnce.Do(func() {
		redisOnce.address, redisOnce.err = sharedCluster.startRedis(context.Background(), redisNamespace, "redis", "--save", "")
	})
	if redisOnce.err != nil {
		t.Fatal(redisOnce.err)
	}
	return redisOnce.address
}

// redisPod returns a pod that runs a Redis server.
func (c *kindCluster) redisPod(name string, args ...string) *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"app": name}},
		Spec: corev1.PodSpec{
			Containers: []corev1.Container{{
				Name: "redis", Image: c.images.redis, ImagePullPolicy: corev1.PullNever,
				Args: append([]string{"--protected-mode", "no", "--bind", "0.0.0.0", "--dir", "/data"}, args...),
				ReadinessProbe: &corev1.Probe{
					ProbeHandler:  corev1.ProbeHandler{TCPSocket: &corev1.TCPSocketAction{Port: intstr.FromInt32(6379)}},
					PeriodSeconds: 1,
				},
				SecurityContext: restricted(),
				VolumeMounts:    []corev1.VolumeMount{{Name: "data", MountPath: "/data"}},
			}},
			Volumes:                       []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}}},
			TerminationGracePeriodSeconds: new(int64(1)),
			EnableServiceLinks:            new(false),
			AutomountServiceAccountToken:  new(false),
			// Run on the control plane node, which no scenario kills.
			NodeSelector: map[string]string{"kubernetes.io/hostname": c.nodes[0].String()},
			Tolerations:  []corev1.Toleration{{Operator: corev1.TolerationOpExists}},
		},
	}
}

// startRedis creates a Redis pod and its Service if they do not exist, waits until
// the pod is ready, and returns the Service address.
func (c *kindCluster) startRedis(ctx context.Context, namespace, name string, args ...string) (string, error) {
	core := c.client.CoreV1()
	_, err := core.Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}}, metav1.CreateOptions{})
	if err != nil && !apierrors.IsAlreadyExists(err) {
		return "", err
	}
	if err := c.awaitServiceAccount(ctx, namespace); err != nil {
		return "", err
	}

	_, err = core.Services(namespace).Create(ctx, &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       corev1.ServiceSpec{Selector: map[string]string{"app": name}, Ports: []corev1.ServicePort{{Port: 6379}}},
	}, metav1.CreateOptions{})
	if err != nil && !apierrors.IsAlreadyExists(err) {
		return "", err
	}
	if _, err = core.Pods(namespace).Create(ctx, c.redisPod(name, args...), metav1.CreateOptions{}); err != nil && !apierrors.IsAlreadyExists(err) {
		return "", err
	}
	return fmt.Sprintf("%s.%s.svc.cluster.local:6379", name, namespace), c.awaitReady(ctx, namespace, name, time.Minute)
}

// endFirstPause gives the scenario's key prefix the marker that it would have long after its first
// use. Otherwise each scenario would wait for the restart guard, until Redis is 10 minutes old.
func (s *scenario) endFirstPause() {
	s.Helper()
	info, err := s.redisCLI(s.ctx(), "INFO", "server")
	verify.NoError(s.T, err)
	_, err = s.redisCLI(s.ctx(), "SET", s.prefix()+"#guard", s.submatch(info, `run_id:(\w+)`)+" 30000 1")
	verify.NoError(s.T, err)
}

// awaitReady waits until the pod is ready.
func (c *kindCluster) awaitReady(ctx context.Context, namespace, name string, timeout time.Duration) error {
	var pod *corev1.Pod
	var err error
	ended := verify.Poll(timeout, 200*time.Millisecond, func() bool {
		pod, err = c.client.CoreV1().Pods(namespace).Get(ctx, name, metav1.GetOptions{})
		return err != nil || slices.ContainsFunc(pod.Status.Conditions, func(condition corev1.PodCondition) bool {
			return condition.Type == corev1.PodReady && condition.Status == corev1.ConditionTrue
		})
	})
	if !ended {
		return fmt.Errorf("pod %s/%s was not ready within %s: %s %+v", namespace, name, timeout, pod.Status.Phase, pod.Status.ContainerStatuses)
	}
	return err
}

// redisCLI runs redis-cli against the shared Redis server.
func (s *scenario) redisCLI(ctx context.Context, args ...string) (string, error) {
	return s.execute(ctx, redisNamespace, "redis", "redis", append([]string{"/bin/redis-cli"}, args...)...)
}
