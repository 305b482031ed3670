package charttest

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	monitoringv1 "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/storage"
)

// target is a pod that Prometheus scrapes.
type target struct {
	namespace  string
	controller string // KIND/NAME
	storeID    string // empty if the policy did not inject the sidecar
	annotation string // NAME=VALUE, with the name as Prometheus spells it
}

// releaseLabel names the Helm release that injected a pod's sidecar.
const releaseLabel = "status.locksidecar.io/release"

// In each case, the two pods have different scopes, so they do not share locks.
func TestAlertForMovedLocks(t *testing.T) {
	objects := install(t, chartDir, ciValues(t)["everything"])
	monitor := ofType[*monitoringv1.PodMonitor](objects)[0]
	rules := ofType[*monitoringv1.PrometheusRule](objects)[0].Spec.Groups[0].Rules
	alert := rules[slices.IndexFunc(rules, func(r monitoringv1.Rule) bool { return r.Alert == "LocksidecarLocksInTwoPlaces" })]

	release := newCluster(t, objects).create(t, pod(t, "")).pod.Labels[releaseLabel]
	web := target{"shop", "ReplicaSet/web-5d4f", "default-1", ""}
	for name, tt := range map[string]struct {
		pods  []target
		fires bool
	}{
		"upgrade or rollback":            {[]target{web, {"mail", "StatefulSet/mail", "default-2", ""}}, true},
		"namespace changed its store":    {[]target{web, {"shop", "Job/import", "orders-3", ""}}, true},
		"namespace changed its prefix":   {[]target{web, {"shop", "Job/import", "default-1", ""}}, true},
		"Deployment changed its store":   {[]target{web, {"shop", "ReplicaSet/web-7c9b", "orders-3", "store=orders"}}, true},
		"CronJob changed its ConfigMap":  {[]target{{"shop", "Job/report-29969400", "", ""}, {"shop", "Job/report-29969460", "", ""}}, true},
		"each namespace has a prefix":    {[]target{web, {"mail", "ReplicaSet/web-5d4f", "default-1", ""}}, false},
		"workload has its own store":     {[]target{web, {"shop", "ReplicaSet/web-api-7c9b", "orders-3", "store=orders"}}, false},
		"workload has an empty prefix":   {[]target{web, {"shop", "Job/import", "default-1", "key_prefix="}}, false},
		"pods define their own sidecars": {[]target{{"shop", "", "", ""}, {"shop", "", "", ""}}, false},
	} {
		var series []labels.Labels
		for i, pod := range tt.pods {
			series = append(series, configInfo(monitor, pod, release, strconv.Itoa(i)))
		}
		if got := evaluate(t, alert.Expr.String(), series); (len(got) > 0) != tt.fires {
			t.Errorf("%s: alerts = %v, want an alert: %t", name, got, tt.fires)
		}
	}

	updated := target{"shop", "ReplicaSet/web-7c9b", "default-1", ""}
	rollout := []labels.Labels{configInfo(monitor, web, release, "same"), configInfo(monitor, updated, release, "same")}
	if got := evaluate(t, alert.Expr.String(), rollout); len(got) > 0 {
		t.Errorf("ordinary rollout: alerts = %v, want none", got)
	}

	mail := target{"mail", "StatefulSet/mail", "default-2", ""}
	twoReleases := []labels.Labels{configInfo(monitor, web, release, "1"), configInfo(monitor, mail, "another", "2")}
	if got := evaluate(t, alert.Expr.String(), twoReleases); len(got) > 0 {
		t.Errorf("two releases with a store each: alerts = %v, want none", got)
	}
}

// configInfo returns the pod's locksidecar_config_info series after the monitor's relabeling.
func configInfo(monitor *monitoringv1.PodMonitor, pod target, release, scope string) labels.Labels {
	series := labels.NewBuilder(labels.FromStrings("__name__", "locksidecar_config_info", "scope", scope, "namespace", pod.namespace))
	series.Set("locksidecar_io_store", pod.storeID)
	if pod.storeID != "" {
		series.Set("__meta_kubernetes_pod_label_"+strings.NewReplacer(".", "_", "/", "_").Replace(releaseLabel), release)
	}

	kind, name, _ := strings.Cut(pod.controller, "/")
	series.Set("__meta_kubernetes_pod_controller_kind", kind)
	series.Set("__meta_kubernetes_pod_controller_name", name)
	if name, value, ok := strings.Cut(pod.annotation, "="); ok {
		series.Set("__meta_kubernetes_pod_annotation_locksidecar_io_"+name, value)
		series.Set("__meta_kubernetes_pod_annotationpresent_locksidecar_io_"+name, "true")
	}

	for _, rule := range monitor.Spec.PodMetricsEndpoints[0].RelabelConfigs {
		config := relabel.DefaultRelabelConfig
		config.NameValidationScheme = model.LegacyValidation
		config.Regex = relabel.MustNewRegexp(*rule.Regex)
		config.Replacement = *rule.Replacement
		config.TargetLabel = rule.TargetLabel
		for _, source := range rule.SourceLabels {
			config.SourceLabels = append(config.SourceLabels, model.LabelName(source))
		}
		relabel.ProcessBuilder(series, &config)
	}
	return series.Labels()
}

// evaluate runs a PromQL query on series that all have the value 1.
func evaluate(t *testing.T, expression string, series []labels.Labels) promql.Vector {
	t.Helper()
	querier := &storage.MockQuerier{SelectMockFunction: func(_ bool, _ *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
		selected := &seriesSet{SeriesSet: storage.EmptySeriesSet()}
		for _, s := range series {
			if labels.Selector(matchers).Matches(s) {
				selected.rest = append(selected.rest, s)
			}
		}
		return selected
	}}

	engine := promql.NewEngine(promql.EngineOpts{MaxSamples: 1000, Timeout: time.Minute})
	query, err := engine.NewInstantQuery(t.Context(), &storage.MockQueryable{MockQuerier: querier}, nil, expression, time.Unix(0, 0))
	if err != nil {
		t.Fatal(err)
	}

	vector, err := query.Exec(t.Context()).Vector()
	if err != nil {
		t.Fatal(err)
	}
	return vector
}

type seriesSet struct {
	storage.SeriesSet
	current labels.Labels
	rest    []labels.Labels
}

func (s *seriesSet) Next() bool {
	if len(s.rest) == 0 {
		return false
	}
	s.current = s.rest[0]
	s.rest = s.rest[1:]
	return true
}

func (s *seriesSet) At() storage.Series {
	return promql.NewStorageSeries(promql.Series{Metric: s.current, Floats: []promql.FPoint{{F: 1}}})
}
