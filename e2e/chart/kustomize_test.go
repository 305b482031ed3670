package charttest

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
	"sigs.k8s.io/yaml"
)

const useComponent = "{resources: [app.yaml], components: [locksidecar]}"

// kustomize builds a directory that has the given files, and the component in locksidecar/.
func kustomize(t *testing.T, files map[string]string) []runtime.Object {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, "locksidecar"), os.DirFS("../../kustomize/locksidecar")); err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	resources, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(filesys.MakeFsOnDisk(), dir)
	if err != nil {
		t.Fatal(err)
	}
	text, err := resources.AsYaml()
	if err != nil {
		t.Fatal(err)
	}
	return decode(t, string(text))
}

// manifest returns a workload as YAML, with the component's label and annotation.
func manifest(t *testing.T, workload runtime.Object, inject, bin bool) string {
	t.Helper()
	workload.GetObjectKind().SetGroupVersionKind(kindOf(workload))
	workload.(metav1.Object).SetLabels(map[string]string{"locksidecar.io/inject": fmt.Sprint(inject)})
	workload.(metav1.Object).SetAnnotations(map[string]string{"locksidecar.io/bin": fmt.Sprint(bin)})
	text, err := yaml.Marshal(workload)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// withComponent returns the expected result of the component: the library chart's
// sidecar, with its settings in a ConfigMap.
func withComponent(t *testing.T, app *corev1.Pod, bin bool) corev1.PodSpec {
	t.Helper()
	spec := withLibrarySidecar(t, app, minimal().with("bin", bin).with("redis.existingSecret", "locksidecar")).Spec
	spec.Volumes[len(app.Spec.Volumes)].Secret.Optional = new(true)

	// The list has the chart's settings that the user provides, or that are the binary's defaults.
	omitted := strings.Fields(`REDIS_ADDRS=redis.redis.svc:6379 REDIS_PASSWORD_FILE=/etc/locksidecar/redis/password
		KEY_PREFIX=lock: REDIS_MODE=single DEFAULT_TTL=30s SHUTDOWN_GRACE=1500ms LOG_LEVEL=info LOG_FORMAT=json`)
	sidecar := &spec.InitContainers[0]
	sidecar.Env = slices.DeleteFunc(sidecar.Env, func(e corev1.EnvVar) bool {
		return slices.Contains(omitted, strings.TrimPrefix(e.Name, "LOCKSIDECAR_")+"="+e.Value)
	})
	sidecar.VolumeMounts = append(sidecar.VolumeMounts, corev1.VolumeMount{Name: "locksidecar-redis", MountPath: "/etc/locksidecar/secret", ReadOnly: true})
	sidecar.EnvFrom = []corev1.EnvFromSource{{ConfigMapRef: &corev1.ConfigMapEnvSource{LocalObjectReference: corev1.LocalObjectReference{Name: "locksidecar"}}}}
	return spec
}

// ignoreOrder ignores the order of variables and volumes, but not of containers.
var ignoreOrder = cmp.Options{
	cmpopts.SortSlices(func(a, b corev1.EnvVar) bool { return a.Name < b.Name }),
	cmpopts.SortSlices(func(a, b corev1.Volume) bool { return a.Name < b.Name }),
}

// The admission policies must accept the result unchanged and without a warning.
func TestComponentAddsSidecar(t *testing.T) {
	c := installed(t, minimal())
	bare := pod(t, "metadata: {labels: {}}")
	full := pod(t, `spec:
  initContainers: [{name: second}, {name: first, env: [{name: OLD_LOCKSIDECAR_URL, value: kept}]}]
  containers: [{volumeMounts: [{name: scratch, mountPath: /scratch}]}, {name: helper}]
  volumes: [{name: scratch}]`)

	for _, app := range []*corev1.Pod{bare, full} {
		for _, bin := range []bool{false, true} {
			want := withComponent(t, app, bin)
			for _, workload := range workloads(app) {
				built := kustomize(t, map[string]string{"kustomization.yaml": useComponent, "app.yaml": manifest(t, workload, true, bin)})[0]
				template := templateOf(built)
				if diff := cmp.Diff(want, template.Spec, ignoreOrder); diff != "" {
					t.Fatalf("%T, bin %t (-want +got):\n%s", workload, bin, diff)
				}

				created := &corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
				c.apply(t, built).checkWarning(t, "")
				c.create(t, created).checkWarning(t, "")
				c.checkMutation(t, created, created)
			}
		}
	}
}

func TestComponentSkipsOtherWorkloads(t *testing.T) {
	for _, workload := range workloads(pod(t, "")) {
		built := kustomize(t, map[string]string{"kustomization.yaml": useComponent, "app.yaml": manifest(t, workload, false, true)})
		if diff := cmp.Diff([]runtime.Object{workload}, built); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}
}

func TestComponentInBaseAndOverlay(t *testing.T) {
	built := kustomize(t, map[string]string{
		"base/app.yaml":           manifest(t, workloads(pod(t, ""))[0], true, true),
		"base/kustomization.yaml": "{resources: [app.yaml], components: [../locksidecar]}",
		"kustomization.yaml":      "{resources: [base], components: [locksidecar]}",
	})

	containers := templateOf(built[0]).Spec.InitContainers
	if len(containers) != 2 || containers[0].Name != "locksidecar" || containers[1].VolumeMounts[0].ReadOnly {
		t.Errorf("init containers = %+v, want the sidecar, and a copy container that can write", containers)
	}
}

// documented returns the YAML block of docs/deploy/kustomize.md that contains text.
func documented(t *testing.T, text string) string {
	t.Helper()
	return yamlBlock(t, "../../docs/deploy/kustomize.md", text)
}

// yamlBlock returns the first YAML block of a page that contains text.
func yamlBlock(t *testing.T, path, text string) string {
	t.Helper()
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		if strings.Contains(block[1], text) {
			return block[1]
		}
	}

	t.Fatalf("no YAML block contains %q", text)
	return ""
}

// renderedChart has the empty fields that Helm templates often leave.
const renderedChart = `apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  template:
    spec:
      initContainers:
      containers:
        - name: app
          image: app:1
          env:
          volumeMounts:
        - {name: helper, env: [], volumeMounts: []}
      volumes:
`

func TestDocumentedKustomizations(t *testing.T) {
	top := strings.Replace(documented(t, "LOCKSIDECAR_REDIS_ADDRS"), "deployment.yaml", "chart", 1)
	built := kustomize(t, map[string]string{
		"chart/rendered.yaml":      renderedChart,
		"chart/kustomization.yaml": documented(t, "rendered.yaml"),
		"kustomization.yaml":       top + documented(t, "runAsUser"),
	})

	want := withComponent(t, pod(t, "spec: {containers: [{}, {name: helper}]}"), true)
	want.InitContainers[0].EnvFrom[0].ConfigMapRef.Name = ofType[*corev1.ConfigMap](built)[0].Name
	for i := range want.InitContainers {
		want.InitContainers[i].Image = "registry.example.com/locksidecar:dev"
		want.InitContainers[i].SecurityContext.RunAsUser = nil
		want.InitContainers[i].SecurityContext.RunAsGroup = nil
	}
	if diff := cmp.Diff(want, ofType[*appsv1.Deployment](built)[0].Spec.Template.Spec, ignoreOrder); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A Flux HelmRelease accepts only patches, so the sidecar's patch must work alone.
func TestSidecarPatchWithoutComponent(t *testing.T) {
	built := kustomize(t, map[string]string{
		"app.yaml":           manifest(t, workloads(pod(t, ""))[0], true, false),
		"kustomization.yaml": "{resources: [app.yaml], transformers: [locksidecar/add-sidecar.yaml]}",
	})

	want := withComponent(t, pod(t, ""), false)
	want.Containers[0].Env = nil
	if diff := cmp.Diff(want, templateOf(built[0]).Spec, ignoreOrder); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// Kubernetes expands $(LOCKSIDECAR_URL) only in variables that follow it.
func TestComponentPutsURLFirst(t *testing.T) {
	const uses = `{name: LOCK, value: "$(LOCKSIDECAR_URL)/locks/a"}, {name: A, value: "$(LOCK)"}`
	app := pod(t, `spec:
  initContainers: [{name: migrate, env: [`+uses+`]}]
  containers: [{env: [`+uses+`]}, {name: helper, env: [`+uses+`, {name: LOCKSIDECAR_URL, value: old}]}]`)
	want := withSidecar(t, pod(t, "spec: {containers: [{env: ["+uses+"]}]}"), minimal()).Spec.Containers[0].Env

	for _, workload := range workloads(app) {
		built := kustomize(t, map[string]string{"kustomization.yaml": useComponent, "app.yaml": manifest(t, workload, true, false)})
		spec := templateOf(built[0]).Spec
		for _, c := range slices.Concat(spec.InitContainers[1:], spec.Containers) {
			if diff := cmp.Diff(want, c.Env); diff != "" {
				t.Errorf("%T, container %s (-want +got):\n%s", workload, c.Name, diff)
			}
		}
	}
}

// Any request of the sidecar would replace the one that defaults to the pod's limit.
func TestComponentSharesPodLevelResources(t *testing.T) {
	c := installed(t, minimal())
	const both = "{cpu: 1, memory: 512Mi}"
	for podLevel, sidecar := range map[string]string{
		"{limits: " + both + "}":                          "{}",
		"{limits: " + both + ", requests: " + both + "}":  "{requests: {cpu: 0, memory: 0}}",
		"{limits: {memory: 512Mi}, requests: {cpu: 50m}}": "{requests: {cpu: 0}}",
		"{limits: {cpu: 500m}}":                           "{limits: {memory: 128Mi}, requests: {memory: 24Mi}}",
		"{requests: {memory: 8Mi}}":                       "{limits: {memory: 128Mi}, requests: {cpu: 10m, memory: 0}}",
	} {
		app := pod(t, "spec: {resources: "+podLevel+"}")
		for _, bin := range []bool{false, true} {
			want := withComponent(t, app, bin)
			for i := range want.InitContainers {
				want.InitContainers[i].Resources = *pod(t, "spec: {resources: "+sidecar+"}").Spec.Resources
			}

			for _, workload := range workloads(app) {
				built := kustomize(t, map[string]string{"kustomization.yaml": useComponent, "app.yaml": manifest(t, workload, true, bin)})[0]
				if diff := cmp.Diff(want, templateOf(built).Spec, ignoreOrder, cmpopts.EquateEmpty()); diff != "" {
					t.Fatalf("%T with %s, bin %t (-want +got):\n%s", workload, podLevel, bin, diff)
				}
				c.apply(t, built).checkWarning(t, "")
			}
		}
	}
}

// The component replaces a workload's labels while it reads the pod's resources.
func TestComponentKeepsLabels(t *testing.T) {
	const labels = `{locksidecar.io/inject: "true", cpu: fast, tier: "1"}`
	app := strings.Replace(renderedChart, "name: shop", "name: shop\n  labels: "+labels, 1)
	built := kustomize(t, map[string]string{"kustomization.yaml": useComponent, "app.yaml": app})[0].(*appsv1.Deployment)

	if diff := cmp.Diff(map[string]string{"locksidecar.io/inject": "true", "cpu": "fast", "tier": "1"}, built.Labels); diff != "" {
		t.Errorf("labels (-want +got):\n%s", diff)
	}
	if got := built.Spec.Template.Spec.InitContainers[0].Resources.Requests.Cpu().String(); got != "10m" {
		t.Errorf("the sidecar's CPU request = %s, want 10m despite the label cpu", got)
	}
}
