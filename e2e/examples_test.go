package e2e

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/discovery/cached/memory"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/restmapper"
)

const (
	examples      = "../examples/kubernetes"
	leaderMessage = "leading with fencing token"
)

// TestExamples applies the unmodified example manifests with the chart installed on Leases.
// Locally built images stand in for the images that they name.
func TestExamples(t *testing.T) {
	skipIfShort(t)
	s := getCluster(t).newScenario(t, "examples")
	s.loadExampleImages()
	h := installForLeases(s, s, leasesPerNamespace, guideTTL)
	s.enforceRestricted()

	t.Run("leader", func(t *testing.T) {
		s := s.forSubtest(t)
		s.apply("deployment.yaml")
		defer s.remove("deployment.yaml")
		s.replaceLeader("leader")
	})

	t.Run("statefulset", func(t *testing.T) {
		s := s.forSubtest(t)
		s.apply("statefulset.yaml")
		defer s.remove("statefulset.yaml")
		s.awaitLog("shard", "serving shard-", 2)
	})

	t.Run("migration", func(t *testing.T) {
		h := h.forSubtest(t)
		h.apply("migration.yaml")
		defer h.remove("migration.yaml")

		h.awaitLog("shop", "serving", 2)
		if log := h.kubectl("logs", "--selector=app=shop", "--container=migrate"); strings.Count(log, "migrating with fencing token") != 2 {
			t.Errorf("got log\n%s\nwant a migration under the lock in each pod", log)
		}
	})

	t.Run("leader service", func(t *testing.T) {
		h := h.forSubtest(t)
		h.apply("leader-service.yaml")
		defer h.remove("leader-service.yaml")

		first := h.awaitRoutedLeader("primary")
		h.kubectl("rollout", "restart", "deployment/primary")
		h.kubectl("wait", "--for=delete", "--timeout=2m", "pod/"+first)
		h.awaitRoutedLeader("primary")

		h.kubectl("delete", "service", "primary")
		h.kubectl("apply", "--filename", filepath.Join(examples, "leader-service.yaml"))
		h.awaitRoutedLeader("primary")
	})

	t.Run("job", func(t *testing.T) {
		s := s.forSubtest(t)
		s.apply("job.yaml")
		defer s.remove("job.yaml")
		s.awaitJobNamed("migrate")
		s.awaitLog("migrate", "migrating", 3)
	})

	t.Run("job that crashes", func(t *testing.T) {
		s := s.forSubtest(t)
		var job batchv1.Job
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(s.manifests("job.yaml")[0].Object, &job); err != nil {
			t.Fatal(err)
		}
		job.Name = "crash"
		job.Spec.Template.Labels["app"] = "crash"
		args := job.Spec.Template.Spec.Containers[0].Args
		args[len(args)-1] += "kill -KILL 0\n"
		if _, err := s.client.BatchV1().Jobs(s.namespace).Create(s.ctx(), &job, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}

		start := time.Now()
		s.awaitLog("crash", "migrating", 2)
		if elapsed := time.Since(start); elapsed > time.Minute {
			t.Errorf("the second pod worked after %s, want it long before the TTL of 2 minutes", elapsed)
		}
	})

	t.Run("cronjob", func(t *testing.T) {
		s := s.forSubtest(t)
		s.apply("cronjob.yaml")
		defer s.remove("cronjob.yaml")

		jobs := []string{"report-1", "report-2"} // only one may run the report
		s.moveTick("nightly-report", time.Now())
		for _, name := range jobs {
			s.createJob("nightly-report", name, 1)
		}
		for _, name := range jobs {
			s.awaitJobNamed(name)
		}

		if reporters := s.awaitLog("nightly-report", "reporting with fencing token", 1); len(reporters) != 1 {
			t.Errorf("pods that ran the report = %q, want exactly one", reporters)
		}
	})
}

// replaceLeader checks that one of the app's two pods leads. It deletes that pod, and waits
// for the next leader, which must not have to wait for the TTL of 2 minutes.
func (s *scenario) replaceLeader(app string) {
	s.Helper()
	leader := s.awaitLeader(app)
	s.deletePod(leader, nil)
	s.eventually(time.Minute, "another pod is the leader", func() (bool, string) {
		leaders := s.awaitLog(app, leaderMessage, 1)
		return len(leaders) == 1 && leaders[0] != leader, strings.Join(leaders, " ")
	})
}

// awaitLeader waits until one of the app's two pods leads and the other waits.
func (s *scenario) awaitLeader(app string) string {
	s.Helper()
	s.eventually(time.Minute, "a pod of "+app+" waits for the lock", func() (bool, string) {
		pods := s.podNames()
		waits := func(pod string) bool { return strings.HasPrefix(pod, app+"-") && s.isWaiting(pod) }
		return slices.ContainsFunc(pods, waits), strings.Join(pods, " ")
	})

	leaders := s.awaitLog(app, leaderMessage, 1)
	if len(leaders) != 1 {
		s.Fatalf("leaders = %q, want exactly one", leaders)
	}
	return leaders[0]
}

// awaitRoutedLeader waits until the app's rollout is complete and its leader is the
// only endpoint of its Service. It returns the leader's name.
func (h helm) awaitRoutedLeader(app string) (leader string) {
	h.Helper()
	h.kubectl("rollout", "status", "--timeout=2m", "deployment/"+app)
	h.eventually(time.Minute, "the Service routes only to the leader", func() (bool, string) {
		leaders := h.awaitLog(app, leaderMessage, 1)
		leader = leaders[0]
		endpoints := h.kubectl("get", "endpointslices", "--selector=kubernetes.io/service-name="+app,
			"--output=go-template={{range .items}}{{range .endpoints}}{{if .conditions.ready}}{{.targetRef.name}}{{end}}{{end}}{{end}}")
		return len(leaders) == 1 && endpoints == leader, "leaders " + strings.Join(leaders, " ") + ", endpoints " + endpoints
	})
	return leader
}

// forSubtest returns a copy of the scenario that reports to t.
func (s *scenario) forSubtest(t *testing.T) *scenario {
	copied := *s
	copied.T = t
	return &copied
}

// awaitLog waits until atLeast pods of the app have logged text. It returns the
// names of all pods that have.
func (s *scenario) awaitLog(app, text string, atLeast int) []string {
	s.Helper()
	var found []string
	s.eventually(time.Minute, app+" prints: "+text, func() (bool, string) {
		found = nil
		pods, err := s.client.CoreV1().Pods(s.namespace).List(s.ctx(), metav1.ListOptions{LabelSelector: "app=" + app})
		if err != nil {
			return false, err.Error()
		}

		var seen strings.Builder
		for _, pod := range pods.Items {
			log, err := s.client.CoreV1().Pods(s.namespace).GetLogs(pod.Name, &corev1.PodLogOptions{Container: "app"}).DoRaw(s.ctx())
			seen.WriteString(pod.Name + ": " + string(log))
			if err == nil && bytes.Contains(log, []byte(text)) {
				found = append(found, pod.Name)
			}
		}
		return len(found) >= atLeast, seen.String()
	})
	return found
}

// imageField matches an image reference in a manifest.
var imageField = regexp.MustCompile(`(?m)^\s*-?\s*image: (\S+)`)

// loadExampleImages tags the test images with the names that the manifests use.
func (s *scenario) loadExampleImages() {
	s.Helper()
	files, err := filepath.Glob(examples + "/*.yaml")
	if err != nil || len(files) == 0 {
		s.Fatalf("no manifests: %v", err)
	}

	names := map[string]bool{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			s.Fatal(err)
		}
		for _, m := range imageField.FindAllStringSubmatch(string(text), -1) {
			names[m[1]] = true
		}
	}

	for name := range names {
		repository, _, _ := strings.Cut(name, ":")
		testImage := map[string]string{"locksidecar": s.images.sidecar, "curl": s.images.tools, "static-debian13": s.images.tools, "redis": s.images.redis, "etcd": s.images.etcd}[repository[strings.LastIndex(repository, "/")+1:]]
		if testImage == "" {
			s.Fatalf("no test image replaces %s", name)
		}
		// The kubelet looks up the fully qualified name.
		switch strings.Count(name, "/") {
		case 0:
			name = "docker.io/library/" + name
		case 1:
			name = "docker.io/" + name
		}

		for _, node := range s.nodes {
			s.onNode(s.T, node.String(), "ctr", "--namespace=k8s.io", "images", "tag", "--force", testImage, name)
		}
	}
}

// manifests reads the objects of an example.
func (s *scenario) manifests(file string) []*unstructured.Unstructured {
	s.Helper()
	f, err := os.Open(filepath.Join(examples, file))
	if err != nil {
		s.Fatal(err)
	}
	defer f.Close()

	var objects []*unstructured.Unstructured
	for decoder := yaml.NewYAMLOrJSONDecoder(f, 4096); ; {
		object := &unstructured.Unstructured{}
		err := decoder.Decode(&object.Object)
		if errors.Is(err, io.EOF) {
			return objects
		}
		if err != nil {
			s.Fatal(err)
		}
		objects = append(objects, object)
	}
}

func (s *scenario) resource(object *unstructured.Unstructured) dynamic.ResourceInterface {
	s.Helper()
	client, err := dynamic.NewForConfig(s.rest)
	if err != nil {
		s.Fatal(err)
	}

	mapper := restmapper.NewDeferredDiscoveryRESTMapper(memory.NewMemCacheClient(s.client.Discovery()))
	kind := object.GroupVersionKind()
	mapping, err := mapper.RESTMapping(kind.GroupKind(), kind.Version)
	if err != nil {
		s.Fatal(err)
	}
	return client.Resource(mapping.Resource).Namespace(s.namespace)
}

func (s *scenario) apply(file string) {
	s.Helper()
	for _, object := range s.manifests(file) {
		if _, err := s.resource(object).Create(s.ctx(), object, metav1.CreateOptions{}); err != nil {
			s.Fatalf("%s: %v", file, err)
		}
	}
}

func (s *scenario) remove(file string) {
	s.Helper()
	background := metav1.DeletePropagationBackground
	for _, object := range s.manifests(file) {
		err := s.resource(object).Delete(context.Background(), object.GetName(), metav1.DeleteOptions{PropagationPolicy: &background})
		if err != nil {
			s.Error(err)
		}
	}
}
