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

// The index promises that these pages and one guide are enough to use locks safely, once the store is set up.
func TestPathOfANewReaderIsShort(t *testing.T) {
	const limit = 3100
	start := readFile(t, "README.md") + readFile(t, "docs/concepts.md")

	guides := 0
	for name, text := range readFiles(t, ".md") {
		if !strings.HasPrefix(name, "docs/guides/") {
			continue
		}
		guides++
		if got := len(strings.Fields(start + text)); got > limit {
			t.Errorf("the README, the concepts and %s have %d words, want at most %d", name, got, limit)
		}
	}
	if guides == 0 {
		t.Error("found no guide")
	}
}
