package charttest

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// expand replaces the references in a value as the kubelet does.
func expand(value string, defined map[string]string) string {
	var result strings.Builder
	for value != "" {
		name, rest, closed := strings.Cut(strings.TrimPrefix(value, "$("), ")")
		switch {
		case strings.HasPrefix(value, "$$"):
			result.WriteByte('$')
			value = value[2:]
		case strings.HasPrefix(value, "$(") && closed:
			text, ok := defined[name]
			if !ok {
				text = "$(" + name + ")"
			}
			result.WriteString(text)
			value = rest
		default:
			result.WriteByte(value[0])
			value = value[1:]
		}
	}
	return result.String()
}

// processEnv returns the variables that a container's process gets. The last definition of a name applies.
func processEnv(variables []corev1.EnvVar) map[string]string {
	defined := map[string]string{}
	for _, e := range variables {
		if e.ValueFrom != nil {
			defined[e.Name] = "<" + e.ValueFrom.FieldRef.FieldPath + ">"
		} else {
			defined[e.Name] = expand(e.Value, defined)
		}
	}
	return defined
}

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

func (v values) withExtraEnv(extraEnv map[string]string) values {
	for name, value := range extraEnv {
		v.with("extraEnv."+name, value)
	}
	return v
}

// wantSettingsOfAppending compares a sidecar with one that has extraEnv after all other
// variables, as in the charts up to 0.9.11.
func wantSettingsOfAppending(t *testing.T, got, withoutExtraEnv corev1.Container, extraEnv map[string]string) {
	t.Helper()
	wantUniqueNames(t, got)

	appended := slices.Clone(withoutExtraEnv.Env)
	for _, name := range slices.Sorted(maps.Keys(extraEnv)) {
		appended = append(appended, corev1.EnvVar{Name: name, Value: extraEnv[name]})
	}

	settings := processEnv(got.Env)
	maps.DeleteFunc(settings, func(name, _ string) bool { return strings.HasPrefix(name, "CHART_") })
	if diff := cmp.Diff(processEnv(appended), settings); diff != "" {
		t.Errorf("extraEnv %q (-want +got):\n%s", extraEnv, diff)
	}
}

func withReferences() values {
	return minimal().with("locks.keyPrefix", "lock:$(POD_NAMESPACE):$(A):").with("redis.existingSecret", "login").
		with("locks.metricKeys", []any{"$(POD_NAME)", "$(LOCKSIDECAR_DEFAULT_TTL)"})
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
			verify.Equal(t, "a renamed variable that nothing refers to", env(c)["CHART_LOCKSIDECAR_KEY_PREFIX"], "")
		}
	})
}

func TestExtraEnvKeepsTheSettingsOfInjectedSidecars(t *testing.T) {
	t.Parallel()
	plain := installed(t, withReferences())
	sidecar := func(c *cluster, app *corev1.Pod) corev1.Container { // $(A) in the prefix causes a warning
		result := c.create(t, app)
		verify.NoError(t, result.denied)
		containers := result.pod.Spec.InitContainers
		return containers[slices.IndexFunc(containers, func(c corev1.Container) bool { return c.Name == "locksidecar" })]
	}
	pods := []*corev1.Pod{
		pod(t, ""),
		pod(t, "", "key-prefix", "$(POD_NAME):$$(POD_NAME):$(POD_NAMESPACE):", "max-hold", "1h", "metric-keys", "", "redis-secret", ""),
		tokenPod(t),
	}

	for _, extraEnv := range []map[string]string{
		{"LOCKSIDECAR_KEY_PREFIX": "$(LOCKSIDECAR_KEY_PREFIX)shop:", "A": "$(LOCKSIDECAR_KEY_PREFIX)", "Z": "$(LOCKSIDECAR_KEY_PREFIX)"},
		{"POD_NAMESPACE": "shop", "POD_NAME": "$(POD_NAME).east", "LOCKSIDECAR_DEFAULT_TTL": "20s"},
		{"LOCKSIDECAR_METRIC_KEYS": "$(LOCKSIDECAR_METRIC_KEYS),leader", "LOCKSIDECAR_DEFAULT_MAX_HOLD": "$(LOCKSIDECAR_DEFAULT_MAX_HOLD)"},
		{"LOCKSIDECAR_REDIS_PASSWORD_FILE": "$(LOCKSIDECAR_REDIS_PASSWORD_FILE).new", "LOCKSIDECAR_ADMIN_LISTEN": "[::]$(LOCKSIDECAR_ADMIN_LISTEN)"},
	} {
		c := installed(t, withReferences().withExtraEnv(extraEnv))
		for _, app := range pods {
			wantSettingsOfAppending(t, sidecar(c, app), sidecar(plain, app), extraEnv)
		}
	}
}

func TestExtraEnvKeepsTheSettingsOfTheLibraryChart(t *testing.T) {
	t.Parallel()
	names := []string{"A", "LOCKSIDECAR_DEFAULT_MAX_HOLD", "LOCKSIDECAR_DEFAULT_TTL", "LOCKSIDECAR_KEY_PREFIX", "LOCKSIDECAR_METRIC_KEYS", "POD_NAME", "POD_NAMESPACE", "Z"}
	parts := []string{"$", "$$", "$(", ")", "yes", ": #", "\n", `"`}
	for _, name := range names {
		parts = append(parts, "$("+name+")")
	}

	plain := libraryPod(t, withReferences()).Spec.InitContainers[0]
	random := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		extraEnv := map[string]string{}
		for range 4 {
			var value string
			for range random.IntN(5) {
				value += parts[random.IntN(len(parts))]
			}
			extraEnv[names[random.IntN(len(names))]] = value
		}
		wantSettingsOfAppending(t, libraryPod(t, withReferences().withExtraEnv(extraEnv)).Spec.InitContainers[0], plain, extraEnv)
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
