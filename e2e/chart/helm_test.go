package charttest

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v3loader "helm.sh/helm/v3/pkg/chart/loader"
	v3util "helm.sh/helm/v3/pkg/chartutil"
	v3engine "helm.sh/helm/v3/pkg/engine"
	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	chartv2 "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"
	"helm.sh/helm/v4/pkg/engine"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/client-go/dynamic"
	dynamicfake "k8s.io/client-go/dynamic/fake"
	"k8s.io/client-go/kubernetes/scheme"
	"sigs.k8s.io/yaml"
)

const (
	chartDir = "../../charts/locksidecar"
	kube     = "v1.37.2"
)

// values is a parsed values file.
type values map[string]any

// with sets the value at a dotted path and returns v.
func (v values) with(path string, value any) values {
	node := v
	keys := strings.Split(path, ".")
	for _, key := range keys[:len(keys)-1] {
		if node[key] == nil {
			node[key] = map[string]any{}
		}
		node = node[key].(map[string]any)
	}
	node[keys[len(keys)-1]] = value
	return v
}

// minimal returns the required values only.
func minimal() values {
	return values{}.with("redis.addresses", []any{"redis.redis.svc:6379"})
}

func readYAML(t *testing.T, path string, into any) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := yaml.UnmarshalStrict(data, into); err != nil {
		t.Fatalf("%s: %v", path, err)
	}
}

// ciValues returns the values files in the chart's ci directory, by name.
func ciValues(t *testing.T) map[string]values {
	t.Helper()
	files := map[string]values{}
	paths, _ := filepath.Glob(chartDir + "/ci/*-values.yaml")
	if len(paths) == 0 {
		t.Fatalf("%s/ci has no values files", chartDir)
	}
	for _, path := range paths {
		var v values
		readYAML(t, path, &v)
		files[strings.TrimSuffix(filepath.Base(path), "-values.yaml")] = v
	}
	return files
}

// helm renders a chart with Helm 4 for a Kubernetes version. The lookup template
// function finds the existing objects.
func helm(dir string, v values, kubeVersion string, existing ...runtime.Object) (files map[string]string, err error) {
	chart, err := loader.Load(dir)
	if err != nil {
		return nil, err
	}

	top, err := renderValues(chart, v, kubeVersion, discoveredAPIs)
	if err != nil {
		return nil, err
	}
	return engine.RenderWithClientProvider(chart, top, policies(existing))
}

// helm3 renders a chart with Helm 3.
func helm3(dir string, v values) (files map[string]string, err error) {
	chart, err := v3loader.Load(dir)
	if err != nil {
		return nil, err
	}

	top, err := v3util.ToRenderValues(chart, v, v3util.ReleaseOptions{Name: "locksidecar", Namespace: "lock-system"},
		&v3util.Capabilities{KubeVersion: v3util.KubeVersion{Version: kube}, APIVersions: discoveredAPIs})
	if err != nil {
		return nil, err
	}
	return v3engine.Render(chart, top)
}

// discoveredAPIs is part of what Helm learns from a cluster.
var discoveredAPIs = []string{"v1", "v1/Pod"}

func renderValues(chart *chartv2.Chart, v values, kubeVersion string, apis []string) (common.Values, error) {
	if err := chartutil.ProcessDependencies(chart, common.Values(v)); err != nil {
		return nil, err
	}
	return util.ToRenderValues(chart, v, common.ReleaseOptions{Name: "locksidecar", Namespace: "lock-system"},
		&common.Capabilities{KubeVersion: common.KubeVersion{Version: kubeVersion}, APIVersions: apis})
}

func loadChart(t *testing.T, dir string) *chartv2.Chart {
	t.Helper()
	chart, err := loader.Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	return chart
}

// helmTemplate renders a chart without a cluster, as helm template does.
func helmTemplate(t *testing.T, chart *chartv2.Chart, v values) (files map[string]string) {
	t.Helper()
	top, err := renderValues(chart, v, kube, common.DefaultVersionSet)
	if err != nil {
		t.Fatal(err)
	}

	files, err = engine.Render(chart, top)
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// policies serves existing objects to the lookup template function.
type policies []runtime.Object

func (p policies) GetClientFor(string, string) (dynamic.NamespaceableResourceInterface, bool, error) {
	resource := schema.GroupVersionResource{Group: "admissionregistration.k8s.io", Version: "v1", Resource: "mutatingadmissionpolicies"}
	return dynamicfake.NewSimpleDynamicClient(scheme.Scheme, p...).Resource(resource), false, nil
}

// install renders a chart and decodes its objects.
func install(t *testing.T, dir string, v values) []runtime.Object {
	t.Helper()
	files, err := helm(dir, v, kube)
	if err != nil {
		t.Fatal(err)
	}
	return decodeFiles(t, files)
}

func decodeFiles(t *testing.T, files map[string]string) (objects []runtime.Object) {
	t.Helper()
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if strings.HasSuffix(name, ".yaml") {
			objects = append(objects, decode(t, files[name])...)
		}
	}
	return objects
}

// decode decodes manifests as strictly as the API server does with fieldValidation=Strict.
func decode(t *testing.T, manifests string) (objects []runtime.Object) {
	t.Helper()
	decoder := serializer.NewCodecFactory(scheme.Scheme, serializer.EnableStrict).UniversalDeserializer()
	for document := range strings.SplitSeq("\n"+manifests, "\n---\n") {
		if !strings.Contains(document, "\nkind: ") {
			continue // empty, or only a comment
		}
		object, _, err := decoder.Decode([]byte(document), nil, nil)
		if err != nil {
			t.Fatalf("%v, in\n%s", err, document)
		}
		objects = append(objects, object)
	}
	return objects
}

// ofType returns the objects of type T.
func ofType[T runtime.Object](objects []runtime.Object) (matches []T) {
	for _, object := range objects {
		if typed, ok := object.(T); ok {
			matches = append(matches, typed)
		}
	}
	return matches
}
