package lease

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/locksidecar/locksidecar/internal/testutil/kubetest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

// TestManifestsWithoutChart applies the shipped manifests to the oldest Kubernetes that the
// server can emulate. It runs their commands as processes, and pauses the control plane.
func TestManifestsWithoutChart(t *testing.T) {
	t.Parallel()
	const pause = 30 * time.Second
	server := startOldest(t)

	app := apply(t, server, "without-chart.yaml")
	sidecar := sidecartest.Serve(t, sidecartest.Binary(t), app.settings(app.pod.InitContainers[0])...)
	job := apply(t, server, "cronjob-without-chart.yaml")
	commands := map[string]*sidecartest.Process{
		"the leader": app.exec([]string{"URL=" + sidecar.URL}),
		"the job":    job.exec(job.settings(job.pod.Containers[0])),
	}

	server.Stop()
	time.Sleep(pause)
	server.Cont()

	for name, command := range commands {
		if command.Ended() {
			t.Errorf("%s exited with code %d during a pause of %s, want it to keep running", name, command.WaitExit(), pause)
		}
	}
}

// Helm and Argo CD hooks, and the guide's commands, use one name for successive Jobs.
func TestJobThatIsCreatedAgainRuns(t *testing.T) {
	t.Parallel()
	w := apply(t, startOldest(t), "cronjob-without-chart.yaml")
	jobs := path.Join("/apis/batch/v1/namespaces", w.namespace.Name, "jobs")
	job := kubetest.Object{"metadata": kubetest.Object{"name": "first-run"}, "spec": kubetest.Object{"template": kubetest.Object{"spec": w.pod}}}

	for _, name := range []string{"the first Job", "the second Job"} {
		var created batchv1.Job
		w.server.Must(t, http.MethodPost, jobs, job, &created)
		if !w.runsCommand(created) {
			t.Errorf("%s skipped its command, want it to run", name)
		}
		if w.runsCommand(created) {
			t.Errorf("a retry of %s ran its command, want it to skip", name)
		}
		w.server.Must(t, http.MethodDelete, jobs+"/first-run?propagationPolicy=Background", nil, nil)
	}
}

// runsCommand runs a pod of the Job, which must succeed, and reports whether it ran its command.
func (w *workload) runsCommand(job batchv1.Job) bool {
	w.Helper()
	app := job.Spec.Template.Spec.Containers[0]

	// Expand the variables that the kubelet takes from the pod's labels.
	var replacements []string
	for _, env := range app.Env {
		for label, value := range job.Spec.Template.Labels {
			if env.ValueFrom != nil && env.ValueFrom.FieldRef.FieldPath == "metadata.labels['"+label+"']" {
				replacements = append(replacements, "$("+env.Name+")", value)
			}
		}
	}
	var args []string
	for _, arg := range app.Command[1:] {
		args = append(args, strings.NewReplacer(replacements...).Replace(arg))
	}
	args = append(args, "echo", "working")

	command := sidecartest.Launch(w, sidecartest.Command(w, sidecartest.Binary(w), w.settings(app), args...))
	return command.WantExit(0).Stdout.String() == "working\n"
}

// startOldest starts a server that emulates the oldest version that it supports.
func startOldest(t *testing.T) *kubetest.Server {
	t.Helper()
	out, err := exec.Command(kubetest.Binary(), "--version").Output()
	if err != nil {
		t.Fatalf("cannot run kube-apiserver: %v; run the tests with `make test-kubernetes`", err)
	}
	binary, err := version.ParseGeneric(strings.TrimPrefix(strings.TrimSpace(string(out)), "Kubernetes "))
	if err != nil {
		t.Fatal(err)
	}

	oldest := fmt.Sprintf("%d.%d", binary.Major(), binary.Minor()-3)
	server := kubetest.StartWithFlags(t, "--emulated-version="+oldest)
	var served struct{ EmulationMajor, EmulationMinor string }
	server.Must(t, http.MethodGet, "/version", nil, &served)
	if got := served.EmulationMajor + "." + served.EmulationMinor; got != oldest {
		t.Fatalf("the server emulates %s, want %s", got, oldest)
	}
	t.Logf("the server emulates %s", oldest)
	return server
}

// workload is a manifest that has been applied to its own namespace.
type workload struct {
	*testing.T
	server    *kubetest.Server
	namespace *kubetest.Namespace
	pod       corev1.PodSpec
}

// apply creates a manifest's objects and one pod from its template, in a restricted namespace.
func apply(t *testing.T, server *kubetest.Server, file string) *workload {
	t.Helper()
	w := &workload{T: t, server: server, namespace: server.NewNamespace(t)}
	labels := kubetest.Object{"pod-security.kubernetes.io/enforce": "restricted"}
	server.Must(t, http.MethodPatch, "/api/v1/namespaces/"+w.namespace.Name, kubetest.Object{"metadata": kubetest.Object{"labels": labels}}, nil)

	var last kubetest.Object
	for _, last = range readManifest(t, file) {
		w.create(last)
	}

	spec, found, _ := unstructured.NestedMap(last, "spec", "template", "spec")
	if !found {
		spec, _, _ = unstructured.NestedMap(last, "spec", "jobTemplate", "spec", "template", "spec")
	}
	w.create(kubetest.Object{"apiVersion": "v1", "kind": "Pod", "metadata": kubetest.Object{"name": "app"}, "spec": spec})

	text, err := json.Marshal(spec)
	if err := errors.Join(err, json.Unmarshal(text, &w.pod)); err != nil {
		t.Fatal(err)
	}
	w.useAccount(w.pod.ServiceAccountName)
	return w
}

func readManifest(t *testing.T, file string) (objects []kubetest.Object) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../examples/kubernetes", file))
	if err != nil {
		t.Fatal(err)
	}

	decoder := yaml.NewYAMLToJSONDecoder(bytes.NewReader(text))
	for {
		var object kubetest.Object
		err := decoder.Decode(&object)
		if errors.Is(err, io.EOF) {
			return objects
		}
		if err != nil {
			t.Fatal(err)
		}
		objects = append(objects, object)
	}
}

// create checks that the server accepts and stores every field. Strict validation alone is
// not enough, because the server silently drops the fields of a disabled feature.
func (w *workload) create(object kubetest.Object) {
	w.Helper()
	api := fmt.Sprint("/apis/", object["apiVersion"])
	if object["apiVersion"] == "v1" {
		api = "/api/v1"
	}
	resource := strings.ToLower(fmt.Sprint(object["kind"], "s"))

	var stored kubetest.Object
	w.server.Must(w, http.MethodPost, path.Join(api, "namespaces", w.namespace.Name, resource)+"?fieldValidation=Strict", object, &stored)
	for _, field := range missingFields(resource, object, stored) {
		w.Errorf("the server dropped or changed %s", field)
	}
}

// missingFields returns the paths of the values in sent that stored lacks.
func missingFields(at string, sent, stored any) (paths []string) {
	switch sent := sent.(type) {
	case map[string]any:
		fields, ok := stored.(map[string]any)
		if !ok {
			return []string{at}
		}
		for name, value := range sent {
			paths = append(paths, missingFields(at+"."+name, value, fields[name])...)
		}
	case []any:
		items, _ := stored.([]any)
		if len(items) < len(sent) {
			return []string{at}
		}
		for i, item := range sent {
			paths = append(paths, missingFields(fmt.Sprintf("%s[%d]", at, i), item, items[i])...)
		}
	default:
		if sent != stored {
			return []string{at}
		}
	}
	return paths
}

// useAccount replaces the namespace's credentials with those of the manifest's account.
func (w *workload) useAccount(name string) {
	w.Helper()
	var issued struct{ Status struct{ Token string } }
	w.server.Must(w, http.MethodPost, path.Join("/api/v1/namespaces", w.namespace.Name, "serviceaccounts", name, "token"), kubetest.Object{}, &issued)
	if err := os.WriteFile(filepath.Join(w.namespace.CredentialsDir, "token"), []byte(issued.Status.Token), 0o600); err != nil {
		w.Fatal(err)
	}
}

// settings returns a container's settings, and those that replace the kubelet's mounts.
func (w *workload) settings(c corev1.Container) []string {
	settings := []string{"KUBERNETES_SERVER=" + w.server.URL, "KUBERNETES_CREDENTIALS_DIR=" + w.namespace.CredentialsDir}
	for _, env := range c.Env {
		if name, ok := strings.CutPrefix(env.Name, "LOCKSIDECAR_"); ok {
			settings = append(settings, name+"="+env.Value)
		}
	}
	return settings
}

// exec runs the application's command line with a long task, and waits until that has started.
func (w *workload) exec(settings []string) *sidecartest.Process {
	w.Helper()
	var args []string
	for _, arg := range w.pod.Containers[0].Command[1:] {
		args = append(args, strings.ReplaceAll(arg, "$(JOB_UID)", "first-run"))
	}
	args = append(args, "sh", "-c", "echo working; exec sleep 600")

	command := sidecartest.Launch(w, sidecartest.Command(w, sidecartest.Binary(w), settings, args...))
	command.Await("working")
	return command
}
