package metrics

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"testing"
)

const docsIntro = `<!-- Generated from internal/sidecar/metrics by make generate. Do not edit. -->

# Metrics

The sidecar serves Prometheus metrics at /metrics on the admin port (LOCKSIDECAR_ADMIN_LISTEN, by default :5626).
All counters exist from the start, so rate() and increase() see the first event. [Alerts](operate/alerts.md) has the chart's alerts.

| Metric | Type | Labels | Description |
|---|---|---|---|
`

func TestDocsPageIsCurrent(t *testing.T) {
	families, err := New(idleConfig()).registry.Gather()
	if err != nil {
		t.Fatal(err)
	}

	page := docsIntro
	for _, family := range families {
		if !strings.HasPrefix(family.GetName(), "locksidecar_") {
			continue
		}

		var labels []string
		for _, label := range family.GetMetric()[0].GetLabel() {
			labels = append(labels, "`"+label.GetName()+"`")
		}
		kind := strings.ToLower(family.GetType().String())
		labelList := cmp.Or(strings.Join(labels, ", "), "–")
		page += fmt.Sprintf("| `%s` | %s | %s | %s |\n", family.GetName(), kind, labelList, family.GetHelp())
	}
	checkGenerated(t, "../../../docs/metrics.md", page)
}

// checkGenerated compares a generated file with want. With -update, it rewrites the file.
func checkGenerated(t *testing.T, path, want string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	got, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Errorf("%s is out of date; run make generate\ngot:\n%s\nwant:\n%s", path, got, want)
	}
}
