package charttest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/engine"
	corev1 "k8s.io/api/core/v1"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func wantUniqueNames(t *testing.T, c corev1.Container) {
	t.Helper()
	seen := map[string]bool{}
	for _, e := range c.Env {
		if seen[e.Name] {
			t.Errorf("container %s has %s twice, which server-side apply refuses", c.Name, e.Name)
		}
		seen[e.Name] = true
	}
}

func TestExtraEnvReplacesAVariable(t *testing.T) {
	t.Parallel()
	const extraEnv = "extraEnv: {LOCKSIDECAR_LOG_LEVEL: debug, LOCKSIDECAR_KEY_PREFIX: 'shop:', LOCKSIDECAR_URL: 'http://localhost:5625'}"
	withEachHelm(t, anAddress+extraEnv, func(t *testing.T, files map[string]string, err error) {
		verify.NoError(t, err)
		objects := decodeFiles(t, files)
		containers := []corev1.Container{
			newCluster(t, objects).admittedSidecar(t, pod(t, "", "log-level", "warn")),
			libraryPod(t, parseValues(t, anAddress+extraEnv)).Spec.InitContainers[0],
		}
		for _, test := range ofType[*corev1.Pod](objects) {
			containers = append(containers, test.Spec.Containers...)
		}

		verify.Equal(t, "containers", len(containers), 4)
		for _, c := range containers {
			wantUniqueNames(t, c)
			verify.Equal(t, "the log level", env(c)["LOG_LEVEL"], "debug")
			verify.Equal(t, "the key prefix", env(c)["KEY_PREFIX"], "shop:")
		}
	})
}

// libraryError returns the library chart's error for the entries of a YAML flow mapping.
func libraryError(t *testing.T, text string) error {
	t.Helper()
	_, err := helm("testdata/app", parseValues(t, "locksidecar: {"+text+"}"), kube)
	return err
}

// Kubernetes would keep the text of such a reference, and locks would move.
func TestReferenceToAReplacedVariableIsRefused(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"extraEnv: {LOCKSIDECAR_KEY_PREFIX: '$(LOCKSIDECAR_KEY_PREFIX)shop:'}":                         "LOCKSIDECAR_KEY_PREFIX refers to $(LOCKSIDECAR_KEY_PREFIX)",
		"extraEnv: {LOCKSIDECAR_KEY_PREFIX: '$$$(LOCKSIDECAR_KEY_PREFIX)'}":                            "LOCKSIDECAR_KEY_PREFIX refers to $(LOCKSIDECAR_KEY_PREFIX)",
		"extraEnv: {A: '$(LOCKSIDECAR_KEY_PREFIX)', LOCKSIDECAR_KEY_PREFIX: '$(A)shop:'}":              "A refers to $(LOCKSIDECAR_KEY_PREFIX)",
		"locks: {metricKeys: ['$(LOCKSIDECAR_DEFAULT_TTL)']}, extraEnv: {LOCKSIDECAR_DEFAULT_TTL: 9s}": "LOCKSIDECAR_METRIC_KEYS refers to $(LOCKSIDECAR_DEFAULT_TTL)",
		"locks: {keyPrefix: '$(POD_NAMESPACE):'}, extraEnv: {POD_NAMESPACE: shop}":                     "extraEnv.POD_NAMESPACE",
	} {
		_, err := helm3(chartDir, parseValues(t, anAddress+text))
		verify.Contains(t, "Helm 3's error for "+text, fmt.Sprint(err), want)
		verify.Contains(t, "the error of helm template for "+text, fmt.Sprint(templateError(t, anAddress+text)), want)
		verify.Contains(t, "the library chart's error for "+text, fmt.Sprint(libraryError(t, text)), want)
	}
}

// templateError returns the error of helm template, which renders no test pods.
func templateError(t *testing.T, text string) error {
	t.Helper()
	chart := loadChart(t, chartDir)
	top, err := renderValues(chart, parseValues(t, text), kube, common.DefaultVersionSet)
	verify.NoError(t, err)
	_, err = engine.Render(chart, top)
	return err
}

// An annotation can define a variable or refer to one, and Helm cannot see annotations.
func TestInjectorRefusesWhatAnAnnotationCouldNeed(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"extraEnv: {POD_NAMESPACE: shop}": "Remove extraEnv.POD_NAMESPACE.",
		"extraEnv: {POD_NAME: worker}":    "Remove extraEnv.POD_NAME.",

		"extraEnv: {LOCKSIDECAR_METRIC_KEYS: '$(LOCKSIDECAR_METRIC_KEYS),leader'}": "refers to $(LOCKSIDECAR_METRIC_KEYS)",
	} {
		verify.Contains(t, "the error for "+text, fmt.Sprint(templateError(t, anAddress+text)), want)
		verify.NoError(t, libraryError(t, text))
	}
}

func TestOtherReferencesAreRenderedUnchanged(t *testing.T) {
	t.Parallel()
	extraEnv := []corev1.EnvVar{
		{Name: "A", Value: "$$(LOCKSIDECAR_KEY_PREFIX)"},
		{Name: "LOCKSIDECAR_KEY_PREFIX", Value: "$(POD_NAMESPACE):$(LOCKSIDECAR_DEFAULT_TTL):"},
		{Name: "Z", Value: "$(LOCKSIDECAR_KEY_PREFIX)"},
	}
	v := minimal()
	for _, variable := range extraEnv {
		v.with("extraEnv."+variable.Name, variable.Value)
	}

	for _, c := range []corev1.Container{installed(t, v).admittedSidecar(t, pod(t, "")), libraryPod(t, v).Spec.InitContainers[0]} {
		wantUniqueNames(t, c)
		if diff := cmp.Diff(extraEnv, c.Env[len(c.Env)-len(extraEnv):]); diff != "" {
			t.Errorf("the last variables (-want +got):\n%s", diff)
		}
	}
}

// Tools such as sed and envsubst replace placeholders in the rendered text.
func TestLibraryChartQuotesValues(t *testing.T) {
	t.Parallel()
	for _, placeholder := range []string{"PLACEHOLDER", "${PLACEHOLDER}", "<PLACEHOLDER>", strings.Repeat("a long ", 20) + "PLACEHOLDER"} {
		files, err := helm("testdata/app", values{}.
			with("locksidecar.locks.metricKeys", []any{placeholder}).
			with("locksidecar.extraEnv.LOCKSIDECAR_KEY_PREFIX", "PLACEHOLDER_OF_PREFIX").
			with("locksidecar.extraEnv.LOCKSIDECAR_MAX_HELD", placeholder), kube)
		verify.NoError(t, err)

		for _, value := range []string{"lock:production:", "2000", "true", "a #b", ""} {
			manifest := strings.NewReplacer("PLACEHOLDER_OF_PREFIX", value, placeholder, value).Replace(files["app/templates/pod.yaml"])
			settings := env(decode(t, manifest)[0].(*corev1.Pod).Spec.InitContainers[0])
			for _, name := range []string{"METRIC_KEYS", "KEY_PREFIX", "MAX_HELD"} {
				verify.Equal(t, name+" in place of "+placeholder, settings[name], value)
			}
		}
	}
}

func TestLibraryChartQuotesTheSecretOfAVariable(t *testing.T) {
	t.Parallel()
	postgres := map[string]any{"existingSecret": "placeholder", "listenURLKey": "placeholder"}
	files, err := helm("testdata/app", values{}.with("locksidecar.redis.addresses", []any{}).
		with("locksidecar.store.type", "postgres").with("locksidecar.store.postgres", postgres), kube)
	verify.NoError(t, err)

	pod := decode(t, strings.ReplaceAll(files["app/templates/pod.yaml"], "placeholder", "2000"))[0].(*corev1.Pod)
	variables := pod.Spec.InitContainers[0].Env
	verify.Equal(t, "the Secret's key", variables[len(variables)-1].ValueFrom.SecretKeyRef.Key, "2000")
}
