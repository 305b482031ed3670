package examples

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// forEachWrapper runs a parallel subtest for each wrapper in each shell.
func forEachWrapper(t *testing.T, wrappers map[string]wrapper, name string, test func(*testing.T, wrapper, []string)) {
	for source, w := range wrappers {
		for _, shell := range shells {
			t.Run(source+"/"+name+"/"+shell[0], func(t *testing.T) {
				t.Parallel()
				test(t, w, shell)
			})
		}
	}
}

// start calls the wrapper with the line "data" as its input. The environment has two of the
// variables that a response of the sidecar would set, and two with common names.
func (w wrapper) start(t *testing.T, sidecar *sidecartest.Process, shell []string, work string) *sidecartest.Process {
	t.Helper()
	script := printedScript{options: []string{"-c"}, code: "export key=a owner=b token=c message=d\n" + w.asScript(t, shell), placeholder: snippetWork}
	return script.withWork(t, work).start(t, sidecar, []string{"sh"})
}

// Failed work fails the script, is not recorded as done, and frees the lock. The work keeps its
// input, its arguments and its environment.
func TestWrappersWithRealWork(t *testing.T) {
	const failure = -1 // any code but 0
	wrappers := allWrappers(t)

	for name, tt := range map[string]struct {
		command  string // replaces the printed one, which %s stands for
		work     string
		exitCode int
		output   string
	}{
		"exit 3":          {work: "exit 3", exitCode: 3},
		"first call only": {work: "[ -e failed ] || { touch failed; exit 3; }; echo unreachable", exitCode: 3},
		"killed":          {work: "kill -KILL $$", exitCode: 128 + int(syscall.SIGKILL)},
		"missing command": {command: "%s.missing", exitCode: 127},
		"lost lock":       {work: `curl -fsS -X DELETE "$LOCKSIDECAR_URL/locks?all=true"`, exitCode: failure},
		"input":           {work: "sed s/data/received/", output: "received"},
		"arguments":       {command: "%s 'a  b' '*' ''", work: `echo "[$1][$2][${3-unset}]"`, output: "[a  b][*][]"},
		"environment":     {work: `echo "[$key$owner$token$message]"`, output: "[abcd]"},
	} {
		forEachWrapper(t, wrappers, name, func(t *testing.T, w wrapper, shell []string) {
			sidecar := sidecartest.Start(t)
			edited := w
			if tt.command != "" {
				edited.call = workFile.ReplaceAllStringFunc(w.call, func(file string) string { return fmt.Sprintf(tt.command, file) })
			}

			process := edited.start(t, sidecar, shell, tt.work)
			if tt.exitCode != failure {
				process.WantExit(tt.exitCode, tt.output)
			} else if process.WaitExit() == 0 {
				t.Error("exit code = 0, want a failure")
			}
			if output := process.Stdout.String(); strings.Contains(output, "unreachable") {
				t.Errorf("output = %q, want no step after the failure", output)
			}

			if locks := sidecar.Must(200, "GET", "/locks", ""); strings.Contains(locks, `"state":"held"`) {
				t.Fatalf("locks after the exit = %s, want none held", locks)
			}
			if tt.exitCode != 0 {
				w.start(t, sidecar, shell, "echo second delivery").WantExit(0, "second delivery")
			}
		})
	}
}

// The reader may redirect the wrapper's output, and cron mails it.
func TestWrappersAddNoOutput(t *testing.T) {
	forEachWrapper(t, allWrappers(t), "success", func(t *testing.T, w wrapper, shell []string) {
		script := w.start(t, sidecartest.Start(t), shell, "true").WantExit(0)
		verify.Equal(t, "output", script.Stdout.String()+script.Stderr.String(), "")
	})
}

// signalTargets send a signal as kill does, and as a terminal does.
var signalTargets = map[string]func(*sidecartest.Process, syscall.Signal){
	"script": (*sidecartest.Process).Signal,
	"group":  (*sidecartest.Process).SignalGroup,
}

// The work outlasts the signal, as a slow cleanup does, and then checks that it still has the lock.
func TestStoppedWrapperKeepsItsLockWhileTheWorkRuns(t *testing.T) {
	const work = `trap '' TERM INT HUP
		echo step begins
		until [ -e %[1]s/signaled ]; do sleep 0.05; done
		sleep 0.3 # give a premature release time to show
		curl -fsS "$LOCKSIDECAR_URL/locks" >%[1]s/part && mv %[1]s/part %[1]s/locks
		exit 3`
	wrappers := allWrappers(t)

	for target, send := range signalTargets {
		for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGKILL} {
			if signal == syscall.SIGKILL && target == "group" {
				continue // no work is left
			}
			forEachWrapper(t, wrappers, fmt.Sprint(target, " ", signal), func(t *testing.T, w wrapper, shell []string) {
				dir := t.TempDir()
				script := w.start(t, sidecartest.Start(t), shell, fmt.Sprintf(work, shellQuote(dir)))
				script.Await("step begins")
				send(script, signal)
				verify.NoError(t, os.WriteFile(filepath.Join(dir, "signaled"), nil, 0o600))

				var locks []byte
				verify.Eventually(t, "the work has checked its lock", func() bool {
					locks, _ = os.ReadFile(filepath.Join(dir, "locks"))
					return locks != nil
				})
				verify.Contains(t, "the locks at the end of the work", string(locks), `"state":"held"`)
				if script.WaitExit() == 0 {
					t.Error("exit code = 0, want a failure")
				}
			})
		}
	}
}

// Nothing may survive the script that would begin further steps, or renew the lock.
func TestLockOfStoppedHeartbeatScriptExpires(t *testing.T) {
	const name = "curl.md/Heartbeats"
	endless := manualWrappers(t)[name]
	for file, code := range endless.files {
		verify.Contains(t, "the script", code, "in 1 2 3")
		endless.files[file] = lifetime.ReplaceAllString(strings.Replace(code, "in 1 2 3", "in $(seq 10000)", 1), "$1=3s")
	}

	for target, send := range signalTargets {
		for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGHUP, syscall.SIGKILL} {
			forEachWrapper(t, map[string]wrapper{name: endless}, fmt.Sprint(target, " ", signal), func(t *testing.T, w wrapper, shell []string) {
				sidecar := sidecartest.Start(t)

				// Later steps are silent, or they would die of SIGPIPE when the test closes the output.
				script := w.start(t, sidecar, shell, `[ "$1" != 2 ] || echo "step 2"; sleep 0.1`)
				script.Await("step 2")
				send(script, signal)
				sidecar.Must(201, "POST", "/locks/report", "wait=30s")
			})
		}
	}
}

// In zsh, the variable status is read-only, so eval would fail on an error response.
func TestShellHandlesAnyMessageOnce(t *testing.T) {
	once := manualWrappers(t)["recipes.md/Run once with curl"]
	for _, shell := range append([][]string{{"zsh"}}, shells...) {
		t.Run(shell[0], func(t *testing.T) {
			t.Parallel()
			sidecar := sidecartest.Start(t)
			for _, id := range []string{"order#42", "order#43", "a b&done=false", "100%+é"} {
				w := wrapper{once.files, strings.ReplaceAll(once.call, "order-42", shellQuote(id))}
				for i, want := range []string{id + "\n", ""} {
					got := w.start(t, sidecar, shell, `echo "$1"`).WantExit(0).Stdout.String()
					verify.Equal(t, fmt.Sprintf("output of delivery %d of %q", i+1, id), got, want)
				}
			}

			// Without a command, the message would count as done.
			wrapper{once.files, "./once ./forgotten.sh"}.start(t, sidecar, shell, "").WantExit(64, "usage")
		})
	}
}

// An empty token must not select the lock of whoever holds it now.
func TestSecondProcessNeedsTheCurrentToken(t *testing.T) {
	t.Parallel()
	sidecar := sidecartest.Start(t)
	recipe := manualWrappers(t)["recipes.md/Acquire in one process and release in another"]
	sidecar.Must(201, "POST", "/locks/imports/42", "")

	for _, token := range []string{"''", "1"} {
		recipe.call = "./finish " + token + " ./import.sh"
		const httpError = 22
		output := recipe.start(t, sidecar, []string{"sh"}, "echo unreachable").WantExit(httpError).Stdout.String()
		verify.Equal(t, "output with the token "+token, output, "")
		sidecar.Must(200, "GET", "/locks/imports/42", "")
	}
}
