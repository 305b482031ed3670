package examples

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

// terminal runs a page's commands in a stand-in for the reader's clone, which has the
// binary and the sources of the Python and Node.js clients.
type terminal struct {
	t       *testing.T
	sidecar *sidecartest.Process
	dir     string
}

func newTerminal(t *testing.T, sidecar *sidecartest.Process) *terminal {
	t.Helper()
	term := &terminal{t: t, sidecar: sidecar, dir: t.TempDir()}
	term.save(".exports", "export PYTHONUNBUFFERED=1\n") // as on a real terminal

	// Package managers write to the sources, so these are copies.
	for _, client := range []string{"clients/python", "clients/node"} {
		term.must(os.CopyFS(filepath.Join(term.dir, client), os.DirFS(filepath.Join(sidecartest.Root, client))))
	}
	term.must(os.Mkdir(filepath.Join(term.dir, "bin"), 0o700))
	term.must(os.Symlink(sidecartest.Binary(t), filepath.Join(term.dir, "bin/locksidecar")))
	return term
}

func (term *terminal) must(err error) {
	term.t.Helper()
	if err != nil {
		term.t.Fatal(err)
	}
}

func (term *terminal) save(name, content string) {
	term.t.Helper()
	term.must(os.WriteFile(filepath.Join(term.dir, name), []byte(content), 0o600))
}

// start starts commands, which stop at the first failure. Later commands see the
// variables that these export.
func (term *terminal) start(commands string) *sidecartest.Process {
	term.t.Helper()
	commands = pointAt(term.sidecar, commands)
	script := "cd \"$0\"\n. ./.exports\n" + commands + "\nstatus=$?\nexport -p >.exports\nexit $status"
	return start(term.t, term.sidecar, "bash", "-ec", script, term.dir)
}

// run runs commands that must succeed, and returns their standard output.
func (term *terminal) run(commands string) string {
	term.t.Helper()
	return term.start(commands).WantExit(0).Stdout.String()
}

// follow runs each line of a transcript that starts with "$ ", and compares its
// standard output with the lines that follow.
func (term *terminal) follow(transcript string) {
	term.t.Helper()
	for step := range strings.SplitSeq(transcript, "\n$ ") {
		command, shown := splitStep(step)
		wantShown(term.t, term.run(command), shown)
	}
}

// splitStep splits a transcript of one command into the command and its output.
func splitStep(step string) (command, output string) {
	command, output, _ = strings.Cut(strings.TrimPrefix(step, "$ "), "\n")
	return command, output
}

func wantShown(t *testing.T, output, shown string) {
	t.Helper()
	if !matchesShown(output, shown) {
		t.Errorf("output:\n%s\nthe page shows:\n%s", output, shown)
	}
}

// variable matches what differs between runs: a process ID, which pages write as 47xx,
// a fencing token, a time and a remaining duration.
var variable = regexp.MustCompile(`\b(47\d\d|\d{16}|\d{4}-\d\d-\d\dT[\d:]+Z|\d+\.\ds)\b`)

// matchesShown compares output with what a page shows. Two variable values must be equal
// in the output if they are equal on the page, and only then. An ellipsis stands for part of a line.
func matchesShown(output, shown string) bool {
	shown = strings.TrimSpace(shown)
	literals := variable.Split(shown, -1)
	for i, literal := range literals {
		literals[i] = strings.ReplaceAll(regexp.QuoteMeta(literal), "…", ".*")
	}

	pattern := regexp.MustCompile("^" + strings.Join(literals, `(\d\S*)`) + "$")
	match := pattern.FindStringSubmatch(strings.TrimSpace(output))
	if match == nil {
		return false
	}

	got, want := match[1:], variable.FindAllString(shown, -1)
	for i := range want {
		for j := range i {
			if (got[i] == got[j]) != (want[i] == want[j]) {
				return false
			}
		}
	}
	return true
}

func TestMatchesShown(t *testing.T) {
	const shown = "4711 starts\n4711 ends\n4712 starts\n4712 ends\n"
	for output, want := range map[string]bool{
		"9 starts\n9 ends\n8 starts\n8 ends\n":        true,
		"9 starts\n8 starts\n9 ends\n8 ends\n":        false,
		"9 starts\n8 ends\n8 starts\n9 ends\n":        false,
		"9 starts\n9 ends\n9 starts\n9 ends\n":        false,
		"9 starts\n9 ends\n8 starts\n8 ends\nerror\n": false,
	} {
		if got := matchesShown(output, shown); got != want {
			t.Errorf("matchesShown(%q, %q) = %v, want %v", output, shown, got, want)
		}
	}
}
