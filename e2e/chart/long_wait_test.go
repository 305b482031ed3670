package charttest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
	"sigs.k8s.io/yaml"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// Real sidecars get the metric keys of the examples' pods. Another sidecar holds every lock.
func TestStandbysAreSilentAndAStuckLockIsNot(t *testing.T) {
	t.Parallel()
	c := installed(t, minimal())
	redis := redistest.Start(t, "appendonly yes")
	serve := func(app *corev1.Pod) *sidecartest.Process {
		settings := []string{"REDIS_ADDRS=" + redis.Addr()}
		if keys, ok := env(c.admittedSidecar(t, app))["METRIC_KEYS"]; ok {
			settings = append(settings, "METRIC_KEYS="+keys)
		}
		return sidecartest.Serve(t, sidecartest.Binary(t), settings...)
	}
	holder := serve(pod(t, ""))
	for _, key := range []string{"leader/shop", "leader/primary", "leader", "report"} {
		holder.Must(201, "POST", "/locks/"+key, "wait=30s")
	}

	var series []inputSeries
	standBy := func(name string, app *corev1.Pod) {
		sidecar := serve(app)
		series = append(series, repeatEachMinute(t, name, sidecar, func() {
			args := append(slices.Clone(app.Spec.Containers[0].Command[1:]), "true")
			sidecartest.Launch(t, sidecartest.Command(t, sidecartest.Binary(t), []string{"URL=" + sidecar.URL}, args...))
			verify.Eventually(t, name+" waits", func() bool { return strings.Contains(sidecar.Call("GET", "/locks").Body, `"waiting"`) })
		})...)
	}
	for _, name := range []string{"deployment.yaml", "leader-service.yaml", "without-chart.yaml", "kustomize"} {
		standBy(name, examplePod(t, name))
	}

	unannotated := examplePod(t, "deployment.yaml")
	delete(unannotated.Annotations, "locksidecar.io/metric-keys")
	standBy("without-annotation", unannotated)

	for name, app := range map[string]*corev1.Pod{"stuck": examplePod(t, "curl.yaml"), "stuck-beside-a-leader": examplePod(t, "deployment.yaml")} {
		sidecar := serve(app)
		series = append(series, repeatEachMinute(t, name, sidecar, func() {
			verify.Eventually(t, name+" gives up", func() bool { return sidecar.Call("POST", "/locks/report?wait=100ms").Is(409, "wait_timeout") })
		})...)
	}

	// docs/operate/alerts.md warns of the missing alert for stuck-beside-a-leader.
	wantLongWaitAlerts(t, series, "stuck", "without-annotation")
}

// examplePod returns the pod of an example's manifest or kustomization.
func examplePod(t *testing.T, name string) *corev1.Pod {
	t.Helper()
	path := filepath.Join("../../examples/kubernetes", name)

	var text []byte
	var err error
	if filepath.Ext(name) == "" {
		resources, buildErr := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(filesys.MakeFsOnDisk(), path)
		verify.NoError(t, buildErr)
		text, err = resources.AsYaml()
	} else {
		text, err = os.ReadFile(path)
	}
	verify.NoError(t, err)

	objects := decode(t, string(text))
	template := templateOf(objects[slices.IndexFunc(objects, func(o runtime.Object) bool { return templateOf(o) != nil })])
	return &corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
}

// inputSeries is a series in the notation of promtool.
type inputSeries struct {
	Series string `json:"series"`
	Values string `json:"values"`
}

// repeatEachMinute returns a sidecar's series for 15 minutes. Each counter rises in every minute
// as it does during step, and a wait that the sidecar reports after step goes on.
func repeatEachMinute(t *testing.T, pod string, sidecar *sidecartest.Process, step func()) (all []inputSeries) {
	t.Helper()
	before := scrape(t, sidecar)
	step()

	for series, value := range scrape(t, sidecar) {
		name, labels, _ := strings.Cut(strings.TrimSuffix(series, "}"), "{")
		var increase float64
		if strings.HasSuffix(name, "_total") {
			increase = value - before[series]
		} else if name == "locksidecar_longest_wait_seconds" && value > 0 {
			increase = 60
		}
		all = append(all, inputSeries{fmt.Sprintf("%s{pod=%q,%s}", name, pod, labels), fmt.Sprintf("%f+%fx15", value, increase)})
	}
	return all
}

func scrape(t *testing.T, sidecar *sidecartest.Process) map[string]float64 {
	t.Helper()
	samples := map[string]float64{}
	for line := range strings.Lines(sidecar.CallAdmin("/metrics").Body) {
		if strings.HasPrefix(line, "locksidecar_") {
			end := strings.LastIndex(line, " ")
			value, err := strconv.ParseFloat(strings.TrimSpace(line[end:]), 64)
			verify.NoError(t, err)
			samples[line[:end]] = value
		}
	}
	return samples
}

// wantLongWaitAlerts checks that the chart's rules raise LocksidecarLongWait for these pods, and no other alert.
func wantLongWaitAlerts(t *testing.T, series []inputSeries, pods ...string) {
	t.Helper()
	type object = map[string]any
	var want []object
	for _, pod := range pods {
		want = append(want, object{"labels": fmt.Sprintf(`{alertname="LocksidecarLongWait", pod=%q}`, pod), "value": 1})
	}

	rules, err := filepath.Abs(chartDir + "/files/rules.yaml")
	verify.NoError(t, err)
	text, err := yaml.Marshal(object{"rule_files": []string{rules}, "tests": []object{{
		"interval":         "1m",
		"input_series":     series,
		"promql_expr_test": []object{{"expr": `sum by (alertname, pod) (ALERTS{alertstate="firing"})`, "eval_time": "15m", "exp_samples": want}},
	}}})
	verify.NoError(t, err)

	path := filepath.Join(t.TempDir(), "test.yaml")
	verify.NoError(t, os.WriteFile(path, text, 0o600))
	if out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", path).CombinedOutput(); err != nil {
		t.Errorf("promtool, which make chart-test installs: %v\n%s", err, out)
	}
}
