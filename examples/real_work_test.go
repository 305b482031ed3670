package examples

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// realWork is what a reader puts in and before a script. No line may print "unreachable".
type realWork struct {
	before, work string
	exitCode     int
	output       string
}

// Failed work fails the script, is not recorded as done, and frees the lock. The work keeps its
// input. TestWrappersWithRealWork has the scripts that take a command.
func TestPrintedScriptsWithRealWork(t *testing.T) {
	scripts := manualScripts(t)
	maps.Copy(scripts, manifestScripts(t))

	const fail, unreachable = "sh -c 'exit 3'", "echo unreachable"

	tests := map[string]realWork{
		"failed first line": {work: fail + "\n" + unreachable, exitCode: 3},
		"failed function":   {before: "work() { " + fail + "; " + unreachable + "; }", work: "work", exitCode: 3},
		"failed list":       {work: "sh -c '[ -e failed ] || { touch failed; exit 3; }' && " + unreachable, exitCode: 3},
		"exit 3":            {work: "exit 3", exitCode: 3},
		"own trap":          {work: "trap 'echo cleaned' EXIT; " + fail, exitCode: 3, output: "cleaned"},
		"input":             {work: "sed s/data/received/", output: "received"},
		"input from a file": {before: "echo data >file", work: "sed s/data/received/ <file", output: "received"},
	}

	for name, script := range scripts {
		for work, tt := range tests {
			for _, shell := range shells {
				t.Run(name+"/"+work+"/"+shell[0], func(t *testing.T) {
					t.Parallel()
					tt.run(t, script, shell)
				})
			}
		}
	}
}

func (w realWork) run(t *testing.T, script printedScript, shell []string) {
	sidecar := sidecartest.Start(t)
	edited := script.withWork(t, w.work)
	edited.code = w.before + "\n" + edited.code
	process := edited.start(t, sidecar, shell)

	if w.exitCode == 0 && script.kind == workerScript {
		process.Await(w.output)
		return
	}
	if output := process.WantExit(w.exitCode, w.output).Stdout.String(); strings.Contains(output, "unreachable") {
		t.Errorf("output = %q, want no line to run after the failure", output)
	}
	if script.kind == workerScript {
		return // TestCurlExample in e2e shows that the exit frees the lock
	}

	if locks := sidecar.Must(200, "GET", "/locks", ""); strings.Contains(locks, `"state":"held"`) {
		t.Fatalf("locks after the exit = %s, want none held", locks)
	}
	if w.exitCode != 0 {
		script.withWork(t, "echo second delivery").start(t, sidecar, shell).Await("second delivery")
	}
}

// If the shell exits first, exec kills the work after --kill-after.
func TestLeaderManifestsLetTheirWorkShutDown(t *testing.T) {
	const server = `sh -c 'trap "trap \"\" TERM; sleep 0.5; echo finished; exit" TERM; echo step begins; while :; do sleep 0.05; done'`

	for name, script := range manifestScripts(t) {
		if script.kind != leaderScript {
			continue
		}
		script.wrapper = slices.Concat(script.wrapper[:2], []string{"--kill-after=0"}, script.wrapper[2:])
		script.placeholder = regexp.MustCompile(`sleep infinity`)
		for _, shell := range shells {
			t.Run(name+"/"+shell[0], func(t *testing.T) {
				t.Parallel()
				leader := script.withWork(t, server).start(t, sidecartest.Start(t), shell)
				leader.Await("step begins")
				leader.Signal(syscall.SIGTERM)
				leader.WaitExit()
				verify.Contains(t, "output", leader.Stdout.String(), "finished")

				// A trap that signaled only the end of a pipe would wait forever.
				piped := script.withWork(t, server+" | cat").start(t, sidecartest.Start(t), shell)
				piped.Await("step begins")
				piped.Signal(syscall.SIGTERM)
				piped.WantExit(128 + int(syscall.SIGTERM))
			})
		}
	}
}

func TestSemaphoreRecipeReportsOneFailedExport(t *testing.T) {
	t.Parallel()
	code := findAll(t, "docs/guides/recipes.md", "(?s)# Limit concurrent exports.*?```sh\n(.*?)```")[0][1]
	script := printedScript{options: []string{"-c"}, code: code, placeholder: snippetWork}.withWork(t, `[ "$0" != 2 ]; echo exported`)

	exports := script.start(t, sidecartest.Start(t), []string{"sh"})
	if exports.WaitExit() == 0 {
		t.Error("exit code = 0, want a failure")
	}
	verify.Equal(t, "finished exports", strings.Count(exports.Stdout.String(), "exported"), 5)
}
