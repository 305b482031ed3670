package httpapi

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/go-chi/chi/v5"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/locker"
)

const docsDir = "../../docs/"

var update = flag.Bool("update", false, "rewrite docs/problems.md")

func readFile(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// problemRows returns the table of docs/problems.md, with an anchor for each type URL.
func problemRows() string {
	kinds := slices.Clone(problemTypes)
	slices.SortStableFunc(kinds, func(a, b problemType) int { return a.status - b.status })

	var rows strings.Builder
	for _, kind := range kinds {
		anchor := fmt.Sprintf(`<a id="%s"></a>`, kind.code)
		if strings.Contains(rows.String(), anchor) {
			anchor = "" // the code has two statuses
		}

		advice := kind.docs
		if detail := kind.defaultDetail(true); detail != "" {
			sentence := strings.ToUpper(detail[:1]) + detail[1:] + ". "
			advice = strings.TrimSpace(sentence + advice)
		}
		if strings.ReplaceAll(kind.title, " ", "_") != kind.code { // otherwise the title adds nothing
			advice = strings.ToUpper(kind.title[:1]) + kind.title[1:] + ". " + advice
		}
		fmt.Fprintf(&rows, "| %s`%s` | %d | %s |\n", anchor, kind.code, kind.status, advice)
	}
	return rows.String()
}

func TestProblemsPageIsCurrent(t *testing.T) {
	const path = docsDir + "problems.md"
	want := readFile(t, "testdata/problems_intro.md") + problemRows()

	if *update {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if readFile(t, path) != want {
		t.Errorf("%s is out of date; run make generate", path)
	}
}

// openAPIBlock returns the lines of docs/openapi.yaml that are nested under the given line.
func openAPIBlock(t *testing.T, parent string) []string {
	t.Helper()
	_, rest, found := strings.Cut(readFile(t, docsDir+"openapi.yaml"), "\n"+parent+"\n")
	if !found {
		t.Fatalf("docs/openapi.yaml has no line %q", parent)
	}

	indent := func(line string) int { return len(line) - len(strings.TrimLeft(line, " ")) }
	var lines []string
	for line := range strings.SplitSeq(rest, "\n") {
		if line != "" && indent(line) <= indent(parent) {
			break
		}
		lines = append(lines, line)
	}
	return lines
}

func TestOpenAPIListsAllProblemCodes(t *testing.T) {
	var got []string
	for _, line := range openAPIBlock(t, "    Code:") {
		if code, ok := strings.CutPrefix(line, "        - "); ok {
			got = append(got, code)
		}
	}
	slices.Sort(got)

	var want []string
	for _, kind := range problemTypes {
		want = append(want, kind.code)
	}
	slices.Sort(want)
	want = slices.Compact(want)

	if !slices.Equal(got, want) {
		t.Errorf("documented codes:\n got %q\nwant %q", got, want)
	}
}

// The acceptance tests check the converse: that every documented route exists.
func TestOpenAPIListsAllRoutes(t *testing.T) {
	check := func(method, pattern string, _ http.Handler, _ ...func(http.Handler) http.Handler) error {
		path := documentedPath(pattern)
		if !slices.Contains(openAPIBlock(t, "  "+path+":"), "    "+strings.ToLower(method)+":") {
			t.Errorf("docs/openapi.yaml does not describe %s %s", method, path)
		}
		return nil
	}
	if err := chi.Walk(newHandler(Config{}).router, check); err != nil {
		t.Fatal(err)
	}
}

func documentedPath(pattern string) string {
	return strings.Replace(pattern, "*", "{key}", 1)
}

// referenceSection returns the text of docs/api.md or contributing/client-api.md from the given line to
// the next heading.
func referenceSection(t *testing.T, line string) string {
	t.Helper()
	pages := readFile(t, docsDir+"api.md") + readFile(t, "../../contributing/client-api.md")
	_, rest, found := strings.Cut(pages, "\n"+line+"\n")
	if !found {
		t.Fatalf("neither docs/api.md nor contributing/client-api.md has the line %q", line)
	}

	section, _, _ := strings.Cut(rest, "\n#")
	return section
}

// tableRow matches a table row whose first cell is one name in backticks.
var tableRow = regexp.MustCompile("(?m)^\\| `([^`]+)` \\|")

// wantTableRows checks that the tables in a section of the reference list exactly these names.
func wantTableRows[T ~string](t *testing.T, section string, names []T) {
	t.Helper()
	var got []T
	for _, match := range tableRow.FindAllStringSubmatch(referenceSection(t, section), -1) {
		got = append(got, T(match[1]))
	}
	slices.Sort(got)

	if want := slices.Sorted(slices.Values(names)); !slices.Equal(got, want) {
		t.Errorf("rows of the API reference after %s = %q, want %q", section, got, want)
	}
}

func TestReferenceListsAllRoutesAndParameters(t *testing.T) {
	for _, route := range routes {
		wantTableRows(t, "`"+route.method+" "+documentedPath(route.pattern)+"`", route.params)
	}

	var adminRoutes []string
	for path := range (AdminConfig{}).routes() {
		adminRoutes = append(adminRoutes, "GET "+path)
	}
	wantTableRows(t, "## Probes and metrics", adminRoutes)
}

func TestReferenceListsAllCauses(t *testing.T) {
	wantTableRows(t, "## Lost locks", locker.Causes)
}

func TestOpenAPIListsAllGrantFields(t *testing.T) {
	schema := strings.Join(openAPIBlock(t, "    Grant:"), "\n")
	for _, field := range reflect.VisibleFields(reflect.TypeFor[api.Grant]()) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if !field.Anonymous && !strings.Contains(schema, "\n        "+name+":") {
			t.Errorf("docs/openapi.yaml does not describe the field %s", name)
		}
	}
}
