package docs

import (
	"slices"
	"testing"
)

func TestManualNamesThePublishedCharts(t *testing.T) {
	workflow := readFile(t, ".github/workflows/ci.yml")
	registries := captures(`run: tools/publish dist (\S+)`, workflow)
	if len(registries) != 1 {
		t.Fatalf("the workflow pushes charts to %q, want one registry", registries)
	}
	owner := captures(`module github.com/([^/]+)/`, readFile(t, "go.mod"))[0]
	registry := "oci://" + registries[0] + "/" + owner + "/charts" // make test-release installs from this path

	got := captures("`(oci://[^`]+)`", readFile(t, "docs/development.md"))
	want := []string{registry + "/locksidecar", registry + "/locksidecar-lib"}
	if !slices.Equal(got, want) {
		t.Errorf("addresses in docs/development.md = %q, want %q", got, want)
	}
}
