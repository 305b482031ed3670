package docs

import (
	"slices"
	"strings"
	"testing"
)

// movedPages only point to their new location, because released versions print their URLs.
var movedPages = []string{"install.md"}

func TestIndexListsEveryPage(t *testing.T) {
	links := captures(`\]\(([^)#]+)`, readFile(t, "docs/README.md"))

	for file := range readFiles(t, ".md") {
		page, inManual := strings.CutPrefix(file, "docs/")
		if !inManual || page == "README.md" {
			continue
		}

		got := slices.Contains(links, page)
		if want := !slices.Contains(movedPages, page); got != want {
			t.Errorf("docs/README.md lists %s = %v, want %v", page, got, want)
		}
	}
}
