package docs

import (
	"slices"
	"strings"
	"testing"
)

func TestIndexListsEveryPage(t *testing.T) {
	links := captures(`\]\(([^)#]+)`, readFile(t, "docs/README.md"))

	for file := range readFiles(t, ".md") {
		page, inManual := strings.CutPrefix(file, "docs/")
		if !inManual || page == "README.md" {
			continue
		}

		if !slices.Contains(links, page) {
			t.Errorf("docs/README.md does not list %s", page)
		}
	}
}
