package docs

import (
	"slices"
	"strings"
	"testing"
)

func TestManualNamesThePublishedCharts(t *testing.T) {
	workflow := readFile(t, ".github/workflows/ci.yml")
	registries := captures(`run: tools/publish dist (\S+)`, workflow)
	if len(registries) != 1 {
		t.Fatalf("the workflow pushes charts to %q, want one registry", registries)
	}
	owner := captures(`module github.com/([^/]+)/`, readFile(t, "go.mod"))[0]
	registry := "oci://" + registries[0] + "/" + strings.ToLower(owner) + "/charts" // make test-release installs from this path

	got := captures("`(oci://[^`]+)`", readFile(t, "docs/deploy/install.md"))
	want := []string{registry + "/locksidecar", registry + "/locksidecar-lib"}
	if !slices.Equal(got, want) {
		t.Errorf("addresses in docs/deploy/install.md = %q, want %q", got, want)
	}
}

// The notes of a release link to the pages of its tag, which no later commit can correct.
func TestNoPageDeniesTheRelease(t *testing.T) {
	const denial = `(?i)(no release is \[?published|none of these versions was published|not (?:published|work) yet|not on (?:PyPI|npm))`

	for page, text := range readFiles(t, ".md") {
		for _, words := range captures(denial, text) {
			t.Errorf("%s says %q, want a statement that is true before and after a release", page, words)
		}
	}
}

// The install plugin of Maven 3.8 does not read the POM inside a jar.
func TestMavenCommandPassesThePOM(t *testing.T) {
	const want = "-DpomFile=locksidecar-VERSION.pom"

	got := captures("`(mvn install:install-file[^`]*)`", readFile(t, "docs/deploy/install.md"))
	if len(got) != 1 || !strings.Contains(got[0], want) {
		t.Errorf("Maven commands = %q, want one with %s", got, want)
	}
}

// PyPI and npm show these pages outside the repository.
func TestPackageReadmesHaveAbsoluteLinks(t *testing.T) {
	for _, page := range []string{"clients/python/README.md", "clients/node/README.md"} {
		prose := codeBlock.ReplaceAllString(readFile(t, page), "")
		for _, link := range captures(`\]\(([^)\s]+)\)`, prose) {
			if !strings.HasPrefix(link, "https://") {
				t.Errorf("%s links to %s, want an absolute URL", page, link)
			}
			if target, ok := strings.CutPrefix(link, "https://github.com/locksidecar/locksidecar/blob/main/"); ok {
				checkTarget(t, page, target)
			}
		}
	}
}
