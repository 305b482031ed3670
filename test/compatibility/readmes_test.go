package compatibility

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// clientLanguages turn a README into one program, which makes each of its calls and then
// leads until it gets SIGTERM.
var clientLanguages = []struct {
	name     string
	readme   string
	prepare  func(t *testing.T, source string, code readmeCode) (command []string) // with the client of a source tree
	exitCode int
}{
	{"go", "client/README.md", prepareGo, 0},
	{"python", "clients/python/README.md", preparePython, 0},
	{"node", "clients/node/README.md", prepareNode, 0},
	{"java", "clients/java/README.md", prepareJava, 128 + int(syscall.SIGTERM)},
}

// TestReleasedReadmes runs the code of the release's READMEs with the current clients.
func TestReleasedReadmes(t *testing.T) {
	buildBoth(t)
	for _, language := range clientLanguages {
		t.Run(language.name, func(t *testing.T) {
			t.Parallel()
			introduction, sections, _ := strings.Cut(latest.readFile(t, language.readme), "\n## ")
			for _, block := range codeBlocks(sections) {
				if strings.Contains(block, "locks.Schedule(") {
					runGoSchedules(t, block)
				} else if !strings.Contains(current.readFile(t, language.readme), block) {
					t.Errorf("test/clients no longer runs this block, because the README has changed; run it here:\n%s", block)
				}
			}

			command := language.prepare(t, current.sourceDir(), parseReadme(t, introduction))
			s := current.serve(t, "REDIS_MODE=memory")
			program := sidecartest.Launch(t, sidecartest.Command(t, command[0], s.client(), command[1:]...))
			program.Await("leading")
			if got, want := leaders(t, s), 1; got != want {
				t.Errorf("leaders = %d, want %d", got, want)
			}
			verify.Eventually(t, "the sidecar knows of the schedule", func() bool {
				return strings.Contains(s.CallAdmin("/metrics").Body, "locksidecar_schedule_pending_tick_timestamp_seconds{")
			})

			program.Signal(syscall.SIGTERM)
			program.WantExit(language.exitCode, "saved", "stopped")
			verify.Eventually(t, "the leader's lock is free", func() bool { return leaders(t, s) == 0 })
		})
	}
}

// leaderKeys are the keys that the READMEs use for a leader.
var leaderKeys = []string{"leader", "dispatcher"}

// leaders counts the leaderKeys that are held.
func leaders(t *testing.T, s *sidecar) (count int) {
	for _, key := range leaderKeys {
		if s.Call("GET", "/locks/"+key).Status == http.StatusOK {
			count++
		}
	}
	return count
}

// readmeCode is the code before a README's first section.
type readmeCode struct {
	first  string     // the first example
	rows   [][]string // the calls in each row of the table, except the leader's
	leader string     // the second example, or else the table's call
}

var (
	blockPattern = regexp.MustCompile("(?s)\n```[a-z]+\n(.*?)```\n")
	callPattern  = regexp.MustCompile("`([^`]*)`")
	tablePattern = regexp.MustCompile(`(?s)\n\| (?:To \| Call|Call \| Purpose) \|\n(.*?)\n\n`)
	leadPattern  = regexp.MustCompile(`^locks\.[Ll]ead\(`)

	schedulePattern = regexp.MustCompile(`^(locks\.)?[Ss]chedule\(`) // the call does not return
)

func codeBlocks(text string) (blocks []string) {
	for _, match := range blockPattern.FindAllStringSubmatch(text, -1) {
		blocks = append(blocks, match[1])
	}
	return blocks
}

func parseReadme(t *testing.T, text string) readmeCode {
	blocks := codeBlocks(text)
	table := tablePattern.FindStringSubmatch(text)
	if len(blocks) == 0 || len(blocks) > 2 || table == nil {
		t.Fatalf("the README has %d examples and the table %q, want one or two examples and a table of calls", len(blocks), table)
	}

	code := readmeCode{first: blocks[0]}
	for line := range strings.Lines(table[1]) {
		var calls []string
		for _, match := range callPattern.FindAllStringSubmatch(line, -1) {
			switch span := match[1]; {
			case leadPattern.MatchString(span):
				code.leader = span
			case strings.HasSuffix(span, ")") && !strings.HasPrefix(span, "work("): // the client calls work
				calls = append(calls, span)
			}
		}
		if len(calls) > 0 {
			code.rows = append(code.rows, calls)
		}
	}

	if len(blocks) == 2 {
		code.leader = blocks[1]
	}
	if len(code.rows) == 0 || code.leader == "" {
		t.Fatalf("code = %+v, want calls and a leader", code)
	}
	return code
}

// fill inserts the code into a program. Each row is a scope with its own key.
func (c readmeCode) fill(program, scope string, statement func(call string) string) string {
	var rows strings.Builder
	for i, calls := range c.rows {
		var statements []string
		for _, call := range calls {
			statements = append(statements, statement(call))
		}
		fmt.Fprintf(&rows, scope, fmt.Sprint("row", i), strings.Join(statements, "\n"))
	}
	return strings.NewReplacer("FIRST", c.first, "ROWS", rows.String(), "LEADER", c.leader).Replace(program)
}

func writeProgram(t *testing.T, name, code string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(code), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func compile(t *testing.T, compiler string, args ...string) {
	t.Helper()
	if output, err := exec.CommandContext(t.Context(), compiler, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", compiler, err, output)
	}
}
