package e2e

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/tools/remotecommand"

	"github.com/locksidecar/locksidecar/e2e/journal"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// scenario is a test with its own namespace, key prefix and journal.
type scenario struct {
	*testing.T
	*kindCluster
	namespace string
	dir       string // journal directory on the host
	redis     string // address of the Redis that the sidecars use; empty with Leases

	// injected is a pod with the chart's sidecar. If it is set, podSpec uses that sidecar.
	injected *corev1.Pod
}

// ctx returns a context that is cancelled when the test ends.
func (s *scenario) ctx() context.Context { return s.T.Context() }

// newScenario returns a scenario that uses the shared cluster and the shared Redis.
func newScenario(t *testing.T, name string) *scenario {
	t.Helper()
	s := getCluster(t).newScenario(t, name)
	s.redis = sharedRedis(t)
	s.endFirstPause()
	return s
}

// newScenario creates a namespace that is deleted when the test ends. If the test
// fails, its diagnostics are saved first.
func (c *kindCluster) newScenario(t *testing.T, name string) *scenario {
	t.Helper()
	s := &scenario{T: t, kindCluster: c, namespace: name + "-" + strings.ToLower(rand.Text()[:5])}
	s.dir = filepath.Join(c.hostJournals(), s.namespace)
	if err := os.MkdirAll(s.dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(s.dir, 0o777); err != nil { // pods run as another user
		t.Fatal(err)
	}

	namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: s.namespace}}
	if _, err := c.client.CoreV1().Namespaces().Create(s.ctx(), namespace, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if t.Failed() {
			s.saveArtifacts(ctx)
		}
		noGrace := int64(0)
		_ = c.client.CoreV1().Pods(s.namespace).DeleteCollection(ctx, metav1.DeleteOptions{GracePeriodSeconds: &noGrace}, metav1.ListOptions{})
		_ = c.client.CoreV1().Namespaces().Delete(ctx, s.namespace, metav1.DeleteOptions{})
	})

	if err := c.awaitServiceAccount(s.ctx(), s.namespace); err != nil {
		t.Fatal(err)
	}
	return s
}

// inNamespace returns the scenario with another namespace, for pods that the manual creates there.
func (s *scenario) inNamespace(name string) *scenario {
	other := *s
	other.namespace = name
	return &other
}

// prefix returns the scenario's key prefix.
func (s *scenario) prefix() string { return s.namespace + ":" }

// events reads the journal.
func (s *scenario) events() []journal.Event {
	s.Helper()
	events, err := journal.ReadDir(s.dir)
	if err != nil {
		s.Fatal(err)
	}
	return events
}

// await waits for the first journal event that matches.
func (s *scenario) await(timeout time.Duration, what string, matches func(journal.Event) bool) journal.Event {
	s.Helper()
	var events []journal.Event
	var first int
	found := verify.Poll(timeout, 20*time.Millisecond, func() bool {
		events = s.events()
		first = slices.IndexFunc(events, matches)
		return first >= 0
	})
	if !found {
		s.Fatalf("timed out after %s waiting until %s; the journal:\n%s", timeout, what, s.transcript())
	}
	return events[first]
}

// transcript formats the journal, keeping only the last of consecutive heartbeats.
func (s *scenario) transcript() string {
	var out strings.Builder
	events, _ := journal.ReadDir(s.dir)
	for i, e := range events {
		if e.Kind != journal.Beat || i+1 == len(events) || events[i+1].Kind != journal.Beat {
			fmt.Fprintf(&out, "%s %s %s %d %s\n", e.At.UTC().Format("15:04:05.000"), e.Kind, e.Key, e.Fence, e.Worker)
		}
	}
	return out.String()
}

// checkMutualExclusion fails the test if holds overlap or fencing tokens do not rise.
func (s *scenario) checkMutualExclusion() {
	s.Helper()
	violations := journal.Check(s.events())
	for _, w := range violations {
		s.Error(w)
	}
	if len(violations) > 0 {
		s.Logf("the journal:\n%s", s.transcript())
	}
}

// fromPod reports whether a process in the pod wrote the event.
func fromPod(e journal.Event, pod string) bool { return strings.HasPrefix(e.Worker, pod+".") }

// eventFrom matches events of one kind that the pod wrote at or after a given time.
func eventFrom(kind, pod string, after time.Time) func(journal.Event) bool {
	return func(e journal.Event) bool { return e.Kind == kind && fromPod(e, pod) && !e.At.Before(after) }
}

// eventually polls condition until it is true. The condition also returns the
// current state, which is printed on timeout.
func (s *scenario) eventually(timeout time.Duration, what string, condition func() (bool, string)) {
	s.Helper()
	var state string
	met := verify.Poll(timeout, 100*time.Millisecond, func() (ok bool) {
		ok, state = condition()
		return ok
	})
	if !met {
		s.Fatalf("timed out after %s waiting until %s: %s", timeout, what, state)
	}
}

// awaitServiceAccount waits for a new namespace's default service account. Pods
// are rejected until it exists.
func (c *kindCluster) awaitServiceAccount(ctx context.Context, namespace string) (err error) {
	exists := verify.Poll(time.Minute, 100*time.Millisecond, func() bool {
		_, err = c.client.CoreV1().ServiceAccounts(namespace).Get(ctx, "default", metav1.GetOptions{})
		return err == nil
	})
	if !exists {
		return fmt.Errorf("namespace %s has no service account: %w", namespace, err)
	}
	return nil
}

// execute runs a command in a container.
func (c *kindCluster) execute(ctx context.Context, namespace, pod, container string, command ...string) (string, error) {
	request := c.client.CoreV1().RESTClient().Post().Resource("pods").Namespace(namespace).Name(pod).SubResource("exec").
		VersionedParams(&corev1.PodExecOptions{Container: container, Command: command, Stdout: true, Stderr: true}, scheme.ParameterCodec)
	executor, err := remotecommand.NewWebSocketExecutor(c.rest, "GET", request.URL().String())
	if err != nil {
		return "", err
	}

	var out, errs bytes.Buffer
	err = executor.StreamWithContext(ctx, remotecommand.StreamOptions{Stdout: &out, Stderr: &errs})
	if err != nil {
		err = fmt.Errorf("%q: %w: %s", command, err, errs.String())
	}
	return out.String(), err
}
