package compatibility

import (
	"slices"
	"strings"
	"testing"
)

func TestChartValues(t *testing.T) {
	forEachRelease(t, releases, func(t *testing.T, old *version) {
		compareFacts(t, old, func(v *version) []string {
			var facts []string
			for _, chart := range []string{"locksidecar", "locksidecar-lib"} {
				for _, value := range flattenValues(v.readFile(t, "charts/"+chart+"/values.yaml")) {
					facts = append(facts, chart+": "+value)
				}
			}
			return facts
		})
	})
}

// flattenValues returns "a.b: value" for each key of a values file. It relies on
// the files' layout: two spaces per level, and every other value on one line.
func flattenValues(text string) []string {
	var values, path []string
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "# ")
		name, value, ok := strings.Cut(strings.TrimSpace(line), ":")
		if !ok {
			continue
		}

		depth := (len(line) - len(strings.TrimLeft(line, " "))) / 2
		path = append(path[:depth], name)
		values = append(values, strings.Join(path, ".")+":"+value)
	}
	return values
}

// The chart must define every annotation that a release documented. The tests
// in e2e/chart check what the annotations do.
func TestChartAnnotations(t *testing.T) {
	forEachRelease(t, releases, func(t *testing.T, old *version) {
		var documented []string
		for _, cell := range findAll(old.readFile(t, "docs/kubernetes.md"), "^\\| (`locksidecar.io/[^|]*)") {
			documented = slices.Concat(documented, findAll(cell, "([\\w-]+)`"))
		}

		defined := findAll(current.readFile(t, "charts/locksidecar/templates/_helpers.tpl"), `^  "([\w-]+)" \(list `)
		checkPreserved(t, documented, defined)
	})
}
