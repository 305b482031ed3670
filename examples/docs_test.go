package examples

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

var pages = []string{"README.md", "docs/guides/locking.md", "docs/guides/recipes.md", "docs/guides/http-clients.md", "docs/jobs.md"}

// TestDocumentedCode runs every code block that names its language. Only addresses
// and the path of the binary are replaced, and Java and Go get imports. Blocks that run
// indefinitely, or need root, Docker or a cluster, name no language.
func TestDocumentedCode(t *testing.T) {
	for _, page := range pages {
		for i, block := range findAll(t, page, "(?s)\n```([a-z]+)\n(.*?)```\n") {
			language := block[1]
			if strings.Contains(block[2], rebootKey) {
				continue // it keeps its lock; see TestRebootPermitOutlastsSidecar
			}

			t.Run(fmt.Sprintf("%s/%d-%s", filepath.Base(page), i+1, language), func(t *testing.T) {
				t.Parallel()
				sidecar := sidecartest.Start(t)
				code := pointAt(sidecar, localize(t, block[2]))

				switch language {
				case "console":
					runTranscript(t, sidecar, code)
				case "crontab":
					command := strings.SplitN(code, " ", 6)[5] // after the schedule
					runProgram(t, sidecar, "sh", command)
				default:
					runProgram(t, sidecar, language, code)
				}

				if locks := sidecar.Must(200, "GET", "/locks", ""); strings.Contains(locks, `"state":"held"`) {
					t.Errorf("locks afterwards = %s, want none held", locks)
				}
			})
		}
	}
}

func TestReadmeConnectsToRedis(t *testing.T) {
	t.Parallel()
	command := localize(t, findAll(t, "README.md", `(?m)^LOCKSIDECAR_REDIS_ADDRS=.*`)[0][0])

	serveCommand(t, command).Must(201, "POST", "/locks/report", "")
	serveCommand(t, command).Must(409, "POST", "/locks/report", "")
}

// This runs the unit's command with the unit's environment, without systemd.
func TestSystemdUnitKeepsLocksAcrossRestart(t *testing.T) {
	t.Parallel()
	const unit = "examples/systemd/locksidecar.service"

	words := []string{findAll(t, "docs/guides/recipes.md", `echo (\S+) \| sudo tee /etc/locksidecar.env`)[0][1]}
	for _, setting := range findAll(t, unit, `(?m)^Environment=(.*)`) {
		words = append(words, setting[1])
	}
	words = append(words, "LOCKSIDECAR_LOG_FORMAT=json", findAll(t, unit, `(?m)^ExecStart=(.*)`)[0][1])

	command := localize(t, strings.Join(words, " "))
	command = strings.NewReplacer("/run/locksidecar", t.TempDir(), ":5626", ":0").Replace(command)

	first := serveCommand(t, command)
	first.Must(201, "POST", "/locks/report", "ttl=10m")
	first.Signal(syscall.SIGTERM)
	first.WantExit(0)

	serveCommand(t, command).Must(200, "GET", "/locks/report", "")
}

const rebootKey = " reboot "

func TestRebootPermitOutlastsSidecar(t *testing.T) {
	t.Parallel()
	setting := findAll(t, "docs/guides/recipes.md", `LOCKSIDECAR_(SHUTDOWN_MODE=\w+)`)[0][1]
	transcript := findAll(t, "docs/guides/recipes.md", `\$ .*`+rebootKey+`.*\n.*`)[0][0]
	settings := []string{"REDIS_MODE=single", "REDIS_ADDRS=" + redistest.Start(t).Addr(), setting}

	for range 2 {
		machine := sidecartest.Start(t, settings...)
		runTranscript(t, machine, transcript)
		machine.Signal(syscall.SIGTERM)
		machine.WantExit(0)
	}
	sidecartest.Start(t, settings...).Must(409, "POST", "/locks/reboot", "limit=2")
}

// variableNumber matches the numbers in a transcript that differ between runs.
var variableNumber = regexp.MustCompile(`(fencing.token|acquired_at|_for_ms|boottime_ms|renewals)[": ]+[\d.:TZ-]+`)

// runTranscript runs each line that starts with "$ ", and compares its standard
// output with the lines that follow.
func runTranscript(t *testing.T, sidecar *sidecartest.Process, transcript string) {
	t.Helper()
	normalize := func(output string) string {
		return variableNumber.ReplaceAllString(strings.TrimSpace(output), "$1")
	}

	if !strings.HasPrefix(transcript, "$ ") {
		t.Fatalf("transcript = %q, want it to start with a command", transcript)
	}
	for step := range strings.SplitSeq(transcript[len("$ "):], "\n$ ") {
		command, want, _ := strings.Cut(step, "\n")
		got := start(t, sidecar, "sh", "-c", command).WantExit(0).Stdout.String()
		if normalize(got) != normalize(want) {
			t.Errorf("%s\ngot:  %s\nwant: %s", command, got, want)
		}
	}
}

// runProgram runs a program, which must print "working" and succeed.
func runProgram(t *testing.T, sidecar *sidecartest.Process, language, code string) {
	t.Helper()
	var command []string
	switch language {
	case "sh":
		command = []string{"sh", "-e", writeScript(t, "example.sh", code)}
	case "python":
		path := "PYTHONPATH=" + filepath.Join(sidecartest.Root, "clients/python/src")
		command = []string{"env", path, "python3", "-B", "-c", fmt.Sprintf(pythonProgram, code)}
	case "js":
		command = nodeCommand(t, fmt.Sprintf(nodeProgram, code))
	case "java":
		command = javaCommand(t, writeScript(t, "Example.java", fmt.Sprintf(javaProgram, code)))
	case "go":
		command = goCommand(t, fmt.Sprintf(goProgram, code))
	default:
		t.Fatalf("no interpreter for a %s block", language)
	}
	start(t, sidecar, command...).WantExit(0, "working")
}

// These programs supply the application's code to a block.
const (
	pythonProgram = `import contextlib, sys
order = customer = 42
class database: transaction = contextlib.nullcontext
def save(order, token): print("working", token)
def export(customer): print("working")
def do_one_step(): print("working"); sys.exit()
%s`

	nodeProgram = `const order = 42;
const save = async (order, token) => console.log('working', token);
%s`

	javaProgram = `import io.github.locksidecar.*;
import java.time.Duration;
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

func pointAt(sidecar *sidecartest.Process, code string) string {
	return strings.ReplaceAll(code, "localhost:5625", strings.TrimPrefix(sidecar.URL, "http://"))
}

// serveCommand starts a sidecar with a shell command, on free ports.
func serveCommand(t *testing.T, command string) *sidecartest.Process {
	t.Helper()
	return sidecartest.Serve(t, writeScript(t, "serve", "#!/bin/sh\nexec env "+command))
}

// localize points code at the binary under test, and at a new Redis if it uses one.
func localize(t *testing.T, code string) string {
	t.Helper()
	if strings.Contains(code, "localhost:6379") {
		code = strings.ReplaceAll(code, "localhost:6379", redistest.Start(t).Addr())
	}

	binary := sidecartest.Binary(t)
	return strings.NewReplacer("/usr/local/bin/locksidecar", binary, "bin/locksidecar", binary).Replace(code)
}

func writeScript(t *testing.T, name, code string) string {
	t.Helper()

	// A concurrent fork would inherit the open file, and executing it would fail with ETXTBSY.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()

	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(code), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

// findAll returns the matches of a pattern in a repository file. There must be at least one.
func findAll(t *testing.T, path, pattern string) [][]string {
	t.Helper()
	matches := regexp.MustCompile(pattern).FindAllStringSubmatch(readFile(t, path), -1)
	if len(matches) == 0 {
		t.Fatalf("%s has no match for %q, want at least one", path, pattern)
	}
	return matches
}

// readFile reads a file of the repository.
func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(sidecartest.Root, path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
