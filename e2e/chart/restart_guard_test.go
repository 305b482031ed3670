package charttest

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// A restart guard as long as a job would stop all locks for that long.
const noLongTTL = "long work needs no long TTL"

func guarded(guard string) values { return minimal().with("redis.restartGuard", guard) }

func TestChangedRestartGuardAddsNothingToTheNotes(t *testing.T) {
	before := install(t, chartDir, guarded("1m"))
	for _, guard := range []string{"2m", "30s", "0s"} {
		upgraded, err := helm(chartDir, guarded(guard), kube, before...)
		verify.NoError(t, err)
		fresh, err := helm(chartDir, guarded(guard), kube)
		verify.NoError(t, err)
		verify.Equal(t, "the notes of an upgrade to "+guard, upgraded[notesFile], fresh[notesFile])
	}
}

func TestNotesSayThatRestartGuardRefusesLongerTTLs(t *testing.T) {
	for _, v := range []values{minimal(), guarded("30s")} {
		notes := helmTemplate(t, loadChart(t, chartDir), v)[notesFile]
		for _, want := range []string{"longer TTL are refused", noLongTTL} {
			verify.Contains(t, "the notes", strings.Join(strings.Fields(notes), " "), want)
		}
	}
}

func TestErrorsForALongerTTLNameTheValueThatLimitsIt(t *testing.T) {
	const maxTTL = "extraEnv.LOCKSIDECAR_MAX_TTL"
	const guardInEnv = "extraEnv.LOCKSIDECAR_REDIS_RESTART_GUARD"
	named := leases().with("stores.a.addresses", []any{"a:6379"}).with("stores.a.restartGuard", "30s")
	for name, tt := range map[string]struct {
		v           values
		store, want string
	}{
		"the restart guard":       {guarded("30s"), "default", "also raise redis.restartGuard"},
		"in extraEnv":             {guarded("1h").with(guardInEnv, "30s"), "default", "also raise " + guardInEnv},
		"in a named store":        {named, "a", "also raise stores.a.restartGuard"},
		"a maximum":               {minimal().with(maxTTL, "30s"), "default", "LOCKSIDECAR_MAX_TTL"},
		"a maximum below a guard": {guarded("1h").with(maxTTL, "30s"), "default", "LOCKSIDECAR_MAX_TTL"},
	} {
		denied := installed(t, tt.v).create(t, pod(t, "", "ttl", "2m", "store", tt.store)).denied
		_, refused := helm(chartDir, tt.v.with("locks.ttl", "2m"), kube)
		for _, err := range []error{denied, refused} {
			if err == nil || !strings.Contains(err.Error(), "30s") || !strings.Contains(err.Error(), tt.want) {
				t.Fatalf("%s: error = %v, want the maximum of 30s and %q", name, err, tt.want)
			}
			before, _, _ := strings.Cut(err.Error(), tt.want)
			verify.Contains(t, name+": the error before its advice", before, noLongTTL)
		}
	}
}

func TestFirstValuesOfBothChartsGiveTheSameSafeSidecar(t *testing.T) {
	t.Parallel()
	var chart, library values
	verify.NoError(t, yaml.Unmarshal([]byte(yamlBlock(t, "../../docs/deploy/production.md", "redis:")), &chart))
	verify.NoError(t, yaml.Unmarshal([]byte(yamlBlock(t, libraryDir+"/README.md", "redis:")), &library))

	want := withSidecar(t, pod(t, ""), library["locksidecar"].(map[string]any))
	installed(t, chart).checkMutation(t, pod(t, ""), want)
	settings := env(want.Spec.InitContainers[0])
	verify.Equal(t, "the restart guard", settings["REDIS_RESTART_GUARD"], "30s")
	verify.Equal(t, "the key prefix", settings["KEY_PREFIX"], "lock:production:$(POD_NAMESPACE):")
}

func TestHelmTestOutwaitsTheRestartGuard(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		v             values
		wait, timeout string
	}{
		{minimal(), "90s", ""},
		{guarded("30s"), "90s", ""},
		{guarded("2m"), "180s", ""},
		{guarded("4m"), "300s", ""},
		{guarded("4m 1s"), "301s", " --timeout 361s"},
		{guarded("30s").with("extraEnv.LOCKSIDECAR_REDIS_RESTART_GUARD", "20m"), "1260s", " --timeout 1320s"},
		{ciValues(t)["redlock"], "120s", ""},
	} {
		files, err := helm(chartDir, tt.v, kube)
		verify.NoError(t, err)
		verify.Contains(t, "the notes", files[notesFile], "helm test locksidecar --namespace lock-system"+tt.timeout+"\n")

		pods := ofType[*corev1.Pod](decodeFiles(t, files))
		verify.Equal(t, "test pods", len(pods), 2)
		for _, pod := range pods {
			verify.Contains(t, "the test's arguments", strings.Join(pod.Spec.Containers[0].Args, " "), " --wait "+tt.wait+" ")
		}
	}
}
