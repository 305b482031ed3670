package charttest

import (
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

const libraryDir = "../../charts/locksidecar-lib"

// Flux upgrades a chart only if its version changes.
func TestVersionsAgree(t *testing.T) {
	var binary struct{ Version string }
	_, out := run(t, corev1.Container{}, "", "version", "-o", "json")
	if err := json.Unmarshal([]byte(out), &binary); err != nil {
		t.Fatalf("%v in %s", err, out)
	}
	want, _, _ := strings.Cut(strings.TrimPrefix(binary.Version, "v"), "-")

	const image = `ghcr.io/locksidecar/locksidecar:(\S+)`
	for path, pattern := range map[string]string{
		"charts/locksidecar/Chart.yaml":          `(?m)^ *(?:version|appVersion): (\S+)`,
		"charts/locksidecar-lib/Chart.yaml":      `(?m)^(?:version|appVersion): (\S+)`,
		"charts/locksidecar-lib/README.md":       `version: (\S+)`,
		"docs/openapi.yaml":                      `(?m)^  version: (\S+)`,
		"kustomize/locksidecar/add-sidecar.yaml": image,
	} {
		text, err := os.ReadFile("../../" + path)
		if err != nil {
			t.Fatal(err)
		}

		matches := regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1)
		if len(matches) == 0 {
			t.Errorf("%s has no version", path)
		}
		for _, match := range matches {
			if match[1] != want {
				t.Errorf("%s has the version %s, want the binary's, %s", path, match[1], want)
			}
		}
	}
}

// Flux drops symbolic links, and with them the schema that rejects misspelt values.
func TestChartsHaveNoSymbolicLinks(t *testing.T) {
	err := filepath.WalkDir("../../charts", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type()&fs.ModeSymlink != 0 {
			t.Errorf("%s is a symbolic link", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestChartHasCurrentCopyOfLibrary(t *testing.T) {
	library, chart := loadChart(t, libraryDir), loadChart(t, chartDir)
	if string(chart.Schema) != string(library.Schema) {
		t.Error("the charts have different schemas; run make generate")
	}

	for _, file := range library.Raw {
		copied, _ := os.ReadFile(filepath.Join(chartDir, "charts/locksidecar-lib", file.Name))
		if file.Name != "README.md" && string(copied) != string(file.Data) {
			t.Errorf("the chart's copy of %s is out of date; run make generate", file.Name)
		}
	}
}
