package compatibility

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// differences lists each intended difference from the latest release. The named test fails if it
// does not find the difference. Empty the list after a release.
var differences = []difference{
	{"A majority of the Sentinels", "TestDefaultsOnRedis", `grants a lock with one of three Sentinels`},
	{"A majority of the Sentinels", "TestDefaultsOnRedis", `grants a lock without SENTINEL SENTINELS`},
	{"A new Redis", "TestDefaultsOnRedis", `the pause of a new server counts from its start`},
	{"At most once", "TestDefaultsOnRedis", `--at-most-once runs despite the check (eviction|replicas)`},
	{"The settings file", "TestSettingsFiles", `(shop#production:|\$SHOP:|'shop:';) is read as .*`},
}

type difference struct {
	step string // a heading under "Steps from VERSION" in CHANGELOG.md
	test string // such as TestMetrics, or TestMetrics/etcd for one store
	fact string // a regular expression for the whole of each lost fact
}

func (d difference) appliesTo(t *testing.T) bool { return strings.HasPrefix(t.Name()+"/", d.test+"/") }

func TestEachDifferenceHasAnUpgradeStep(t *testing.T) {
	const page = "CHANGELOG.md"
	heading := "### Steps from " + latest.name
	_, section, _ := strings.Cut(current.readFile(t, page), "\n"+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	steps := findAll(section, `^#### (.*)$`)

	for _, d := range differences {
		if !slices.Contains(steps, d.step) {
			t.Errorf("%s has the steps %q under %q, want %q for the difference %s", page, steps, heading, d.step, d.fact)
		}
	}
}

// No test would report such an entry as stale.
func TestEachDifferenceNamesATest(t *testing.T) {
	files, _ := filepath.Glob("*_test.go") // the pattern is valid
	var tests []string
	for _, file := range files {
		source := current.readFile(t, filepath.Join("test/compatibility", file))
		tests = append(tests, findAll(source, `^func (Test\w+)\(`)...)
	}

	for _, d := range differences {
		if name, _, _ := strings.Cut(d.test, "/"); !slices.Contains(tests, name) {
			t.Errorf("the difference %s names %s, which does not exist", d.fact, name)
		}
	}
}
