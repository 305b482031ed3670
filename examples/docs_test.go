package examples

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

// pages returns the pages that readers paste from. The guide to jobs has its own test.
func pages() []string {
	guides, _ := fs.Glob(os.DirFS(sidecartest.Root), "docs/guides/*.md") // the pattern is valid
	guides = slices.DeleteFunc(guides, func(page string) bool { return page == "docs/guides/jobs.md" })
	return append(guides, "README.md", rulesPage)
}

// TestGuides runs every code block of the README and the guides, and fails if it has no
// way to run one. Only addresses and paths are replaced, and Java and Go get imports.
func TestGuides(t *testing.T) {
	for _, page := range pages() {
		for name, blocks := range groupByScenario(page, readBlocks(t, page)) {
			t.Run(path.Base(page)+"/"+name, func(t *testing.T) {
				t.Parallel()
				r := &reader{t: t, blocks: blocks}
				findScenario(page, name).run(t, r)

				for _, unused := range r.blocks {
					t.Errorf("no test runs this block under %q:\n%s", unused.section, unused.code)
				}
			})
		}
	}
}

// scenario runs the code blocks of some sections of a page.
type scenario struct {
	page     string
	sections []string
	run      func(*testing.T, *reader)
}

// findScenario returns the scenario for a section. By default, its blocks are independent.
func findScenario(page, section string) scenario {
	for _, s := range scenarios {
		if s.page == page && slices.Contains(s.sections, section) {
			return s
		}
	}
	return scenario{page, []string{section}, runIndependentBlocks}
}

// groupByScenario maps the first section of each scenario to the scenario's blocks.
func groupByScenario(page string, blocks []block) map[string][]block {
	groups := make(map[string][]block)
	for _, b := range blocks {
		name := findScenario(page, b.section).sections[0]
		groups[name] = append(groups[name], b)
	}
	return groups
}

// runIndependentBlocks runs each block with a new sidecar. None may leave a lock held.
func runIndependentBlocks(t *testing.T, r *reader) {
	for len(r.blocks) > 0 {
		sidecar := sidecartest.Start(t)
		runBlock(newTerminal(t, sidecar), r)
		awaitNoLocks(t, sidecar)
	}
}

// runBlock runs the next block. A program must print the text block that follows it, or
// "working" if there is none.
func runBlock(term *terminal, r *reader) {
	term.t.Helper()
	language := r.nextLanguage()
	code := r.next(language)
	if language == "console" {
		term.follow(code)
		return
	}

	if isWrapper(code) {
		return // it needs a command, which TestCurlSnippets supplies
	}

	program := startProgram(term, language, code)
	if r.nextLanguage() == "text" {
		wantShown(term.t, program.WantExit(0).Stdout.String(), r.next("text"))
	} else {
		program.WantExit(0, "working")
	}
}

// The Python client's own tests run its README.
func TestFirstExampleOfClients(t *testing.T) {
	for _, page := range []string{"client/README.md", "clients/java/README.md", "clients/node/README.md"} {
		t.Run(page, func(t *testing.T) {
			t.Parallel()
			runIndependentBlocks(t, &reader{t: t, blocks: readBlocks(t, page)[:1]})
		})
	}
}

func startProgram(term *terminal, language, code string) *sidecartest.Process {
	t := term.t
	t.Helper()
	switch language {
	case "sh":
		term.save("example.sh", pointAt(term.sidecar, code))
		return term.start("sh -e example.sh")
	case "python":
		term.save("example.py", code)
		return term.start("PYTHONPATH=clients/python/src /usr/bin/python3 example.py") // with Debian's packages
	case "js":
		return start(t, term.sidecar, nodeCommand(t, fmt.Sprintf(nodeProgram, code))...)
	case "java":
		source := writeScript(t, "Example.java", fmt.Sprintf(javaProgram, code))
		return start(t, term.sidecar, javaCommand(t, source)...)
	case "go":
		return start(t, term.sidecar, goCommand(t, fmt.Sprintf(goProgram, code))...)
	}

	t.Fatalf("no test runs this block in the language %q:\n%s", language, code)
	return nil
}

// These programs supply the application's code to a block.
const (
	nodeProgram = `const order = 42;
const save = async (order, token) => console.log('working', token);
%s`

	javaProgram = `import io.github.locksidecar.*;
import java.time.*;
public class Example {
	static int order = 42;
	static void save(int order, long token) { System.out.println("working " + token); }
	public static void main(String[] args) throws Exception { %s }
}`

	goProgram = `package main
import ("context"; "time"; "github.com/locksidecar/locksidecar/client")
const order = 42
func save(_ context.Context, _ int, token int64) error { println("working", token); return nil }
func run(ctx context.Context) error { %s }
func main() { if err := run(context.Background()); err != nil { panic(err) } }`
)
