// Package docs checks that everything the documentation refers to exists.
package docs

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	repository = os.DirFS("..")
	codeBlock  = regexp.MustCompile("(?s)```.*?```")
)

func TestLinks(t *testing.T) {
	for page, text := range readFiles(t, ".md") {
		prose := codeBlock.ReplaceAllString(text, "")

		// Absolute URLs contain a colon and do not match.
		for _, link := range captures(`\]\(([^):\s]+)\)`, prose) {
			if strings.HasPrefix(link, "#") {
				link = path.Base(page) + link
			}
			checkTarget(t, page, path.Join(path.Dir(page), link))
		}
	}
}

// Error messages, comments, charts and the OpenAPI document refer to pages too.
func TestReferencesInSources(t *testing.T) {
	const reference = `(?:[\s("']|blob/main/)((?:(?:docs|examples|contributing)/[\w/-]+\.\w+|CHANGELOG\.md)(?:#[\w-]+)?)`

	sources := readFiles(t, ".go", ".lua", ".html", ".yaml", ".yml", ".json", ".tpl", ".txt", ".sh", ".service", "Makefile")
	for source, text := range sources {
		for _, target := range captures(reference, text) {
			checkTarget(t, source, target)
		}
	}
}

// A page may abbreviate a path by omitting leading directories.
func TestNamedFiles(t *testing.T) {
	const (
		fromRoot   = "[\\s`](?:\\./)?((?:acceptance|bench|charts|cmd|contributing|docs|e2e|examples|internal|robustness|tools)/[\\w./-]*\\w)"
		sourceFile = "`(\\w[\\w./-]*\\.(?:go|lua|md|tpl))`"
	)

	files := listFiles(t)
	for page, text := range readFiles(t, ".md") {
		for _, name := range slices.Concat(captures(fromRoot, text), captures(sourceFile, text)) {
			// The name can be that of a directory.
			matches := func(file string) bool { return strings.Contains("/"+file+"/", "/"+name+"/") }
			if !slices.ContainsFunc(files, matches) {
				t.Errorf("%s names %s, which does not exist or needs git add", page, name)
			}
		}
	}
}

func TestMakeTargets(t *testing.T) {
	targets := captures(`(?m)^([\w/-]+):`, readFile(t, "Makefile"))

	for page, text := range readFiles(t, ".md") {
		code := strings.Join(codeBlock.FindAllString(text, -1), "\n")
		inBlocks := captures(`(?m)^make ([a-z][\w/-]*)`, code)
		inline := captures("`make ([a-z][\\w/-]*)", text)

		for _, target := range slices.Concat(inBlocks, inline) {
			if !slices.Contains(targets, target) {
				t.Errorf("%s names make %s, which does not exist", page, target)
			}
		}
	}
}

// A setting without its prefix has no effect, so pages must give the full name.
func TestSettingsHavePrefix(t *testing.T) {
	settings := captures("(?m)^\\| `LOCKSIDECAR_(\\w+_\\w+)`", readFile(t, "docs/config.md"))
	unprefixed := `\b(` + strings.Join(settings, "|") + `)\b`

	for page, text := range readFiles(t, ".md") {
		for _, name := range captures(unprefixed, text) {
			t.Errorf("%s has %s, want LOCKSIDECAR_%[2]s", page, name)
		}
	}
}

// Each alert has a section named after it, and its runbook_url leads there.
func TestAlertsAreExplained(t *testing.T) {
	const page = "docs/operate/alerts.md"
	pageURL := "https://" + captures(`(?m)^module (\S+)`, readFile(t, "go.mod"))[0] + "/blob/main/" + page

	var defined []string
	rules := strings.Split(readFile(t, "charts/locksidecar/files/rules.yaml"), "- alert: ")[1:]
	for _, rule := range rules {
		name, _, _ := strings.Cut(rule, "\n")
		defined = append(defined, name)

		got := captures(`(?m)^ +runbook_url: (.*)`, rule)
		if want := []string{pageURL + "#" + strings.ToLower(name)}; !slices.Equal(got, want) {
			t.Errorf("runbook_url of %s = %q, want %q", name, got, want)
		}
	}

	explained := captures(`(?m)^## (Locksidecar\w+)$`, readFile(t, page))
	slices.Sort(defined)
	slices.Sort(explained)
	if len(defined) == 0 || !slices.Equal(explained, defined) {
		t.Errorf("sections of %s = %q, want %q", page, explained, defined)
	}
}

// checkTarget checks a path from the repository root, with an optional anchor.
func checkTarget(t *testing.T, source, target string) {
	t.Helper()
	file, anchor, _ := strings.Cut(target, "#")
	if _, err := fs.Stat(repository, file); err != nil {
		t.Errorf("%s refers to %s: %v", source, target, err)
		return
	}
	if anchor == "" {
		return
	}

	if want := anchors(readFile(t, file)); !slices.Contains(want, anchor) {
		t.Errorf("%s refers to %s, want one of the anchors %q", source, target, want)
	}
}

var punctuation = regexp.MustCompile(`[^\pL\pN_ -]`)

// anchors returns a page's explicit anchors, and those that GitHub derives from its headings.
func anchors(page string) []string {
	prose := codeBlock.ReplaceAllString(page, "")

	names := captures(`<a id="([^"]+)"`, prose)
	for _, heading := range captures(`(?m)^#+ (.*)`, prose) {
		name := punctuation.ReplaceAllString(strings.ToLower(heading), "")
		names = append(names, strings.ReplaceAll(name, " ", "-"))
	}
	return names
}

// captures returns the first group of each match.
func captures(pattern, text string) []string {
	var groups []string
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		groups = append(groups, match[1])
	}
	return groups
}

// readFiles returns the content of each file whose name has one of the suffixes.
func readFiles(t *testing.T, suffixes ...string) map[string]string {
	t.Helper()
	files := make(map[string]string)
	for _, name := range listFiles(t) {
		if strings.Contains(name, "/testdata/") {
			continue // fragments of generated pages are checked in those pages
		}
		if slices.ContainsFunc(suffixes, func(suffix string) bool { return strings.HasSuffix(name, suffix) }) {
			files[name] = readFile(t, name)
		}
	}

	if len(files) == 0 {
		t.Fatalf("found no files ending in %q", suffixes)
	}
	return files
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := fs.ReadFile(repository, name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
