package examples

import (
	"fmt"
	"maps"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// wrapper is a printed script that takes its work as a command, as flock does.
type wrapper struct {
	files map[string]string // the scripts that the reader saves, by name
	call  string            // the reader's command line, in which workFile matches the work
}

var workFile = regexp.MustCompile(`\./[\w-]+\.sh`)

const (
	curlGuide   = "docs/guides/curl.md"
	recipesPage = "docs/guides/recipes.md"
	shebang     = "#!/bin/sh\n"
)

func isWrapper(code string) bool {
	return strings.HasPrefix(code, shebang) && httpOnLock.MatchString(code)
}

// manualWrappers returns the wrappers of the manual, by page and section. The names of their
// files and their calls come from the text. A section without them continues the page's first.
func manualWrappers(t *testing.T) map[string]wrapper {
	savedAs := regexp.MustCompile("Save [a-z ]+ as `([\\w-]+)`")
	calledAs := regexp.MustCompile("run `([^`]*" + workFile.String() + "[^`]*)`")

	wrappers := make(map[string]wrapper)
	for _, page := range pages() {
		text := "\n" + readFile(t, page)
		for _, block := range readBlocks(t, page) {
			if !isWrapper(block.code) {
				continue
			}

			_, section, _ := strings.Cut(text, "# "+block.section+"\n")
			section, _, _ = strings.Cut(section, "\n## ")
			if !calledAs.MatchString(section) {
				section = text
			}

			name := path.Base(page) + "/" + block.section
			if _, ok := wrappers[name]; !ok {
				wrappers[name] = wrapper{make(map[string]string), calledAs.FindStringSubmatch(section)[1]}
			}
			files := wrappers[name].files
			files[savedAs.FindAllStringSubmatch(section, -1)[len(files)][1]] = block.code
		}
	}

	// The advice for several workers adds an option to the first script.
	first := wrappers["curl.md/Lock with curl"]
	option := findAll(t, curlGuide, "add `(.*?)` to its POST")[0][1]
	edited := strings.Replace(first.files["with-lock"], "curl ", "curl "+option+" ", 1)
	wrappers["curl.md/Several workers on one sidecar"] = wrapper{map[string]string{"with-lock": edited}, first.call}

	verify.AtLeast(t, "wrappers in the manual", len(wrappers), 6)
	return wrappers
}

// allWrappers adds the example of "help lock" and the entrypoints of the Compose files.
func allWrappers(t *testing.T) map[string]wrapper {
	wrappers := manualWrappers(t)

	usage := findAll(t, "docs/commands.md", `Save it as ([\w-]+),\s+and run "(.*?)"`)[0]
	wrappers["help lock"] = wrapper{map[string]string{usage[1]: helpExample(t, "lock")}, usage[2]}

	for _, file := range composeFiles {
		words := shellCommandOf(t, file)
		call := words[0]
		for _, word := range words[1 : 1+slices.Index(words[1:], "sh")] { // the command starts sh again
			call += " " + shellQuote(word)
		}
		wrappers[file] = wrapper{call: call + " ./work.sh"}
	}
	return wrappers
}

// asScript returns the commands of a reader who saves the files in a new directory, and then
// calls the wrapper with work that matches snippetWork. The wrapper runs in the given shell, and
// replaces the reader's, so that it receives the signals.
func (w wrapper) asScript(t *testing.T, shell []string) string {
	t.Helper()
	program, err := exec.LookPath(shell[0])
	if err != nil {
		t.Fatal(err)
	}
	interpreter := strings.Join(append([]string{program}, shell[1:]...), " ")

	script := fmt.Sprintf("cd \"$(mktemp -d -p %s)\" || exit\n", shellQuote(t.TempDir()))
	save := func(name, code string) {
		script += fmt.Sprintf("cat >%[1]s <<'END'\n%[2]s\nEND\nchmod +x %[1]s\n", name, code)
	}
	for _, name := range slices.Sorted(maps.Keys(w.files)) {
		save(name, strings.Replace(w.files[name], shebang, "#!"+interpreter+"\n", 1))
	}
	save(workFile.FindString(w.call), shebang+`echo "working"`)

	if rest, ok := strings.CutPrefix(w.call, "sh "); ok {
		return script + "exec " + interpreter + " " + rest
	}
	if first, last, ok := strings.Cut(w.call, " && "); ok {
		return script + first + " && exec " + last
	}
	return script + "exec " + w.call
}
