package robustness

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
	"github.com/locksidecar/locksidecar/test/robustness/history"
)

// scriptVariable has one word for each scenario of TestScriptedScenarios. A word lists the
// results of the scenario's runs, separated by commas.
const scriptVariable = "ROBUSTNESS_SCRIPT"

func TestWhichScenariosAreRepeated(t *testing.T) {
	for name, tt := range map[string]struct {
		script     string
		strict     bool
		wantRuns   string
		wantCode   int
		wantOutput string
	}{
		"no failure":             {"ok ok", false, "0 1", 0, "PASS"},
		"slow once":              {"slow,ok ok", false, "0 1 0", 0, "too slow"},
		"slow twice":             {"slow,slow", false, "0 0", 1, "too slow"},
		"unsafe":                 {"unsafe,ok", false, "0", 1, "two holders"},
		"slow and unsafe":        {"slow+unsafe,ok", false, "0", 1, "two holders"},
		"slow, then unsafe":      {"slow,unsafe", false, "0 0", 1, "two holders"},
		"slow beside unsafe":     {"slow,ok unsafe", false, "0 1 0", 1, "two holders"},
		"slow with a late error": {"slow+cleanup,ok", false, "0", 1, "too slow"},
		"first of two repeats":   {"slow,slow slow,ok", false, "0 1 0 1", 1, "too slow"},
		"three slow":             {"slow,ok slow,ok slow,ok", false, "0 1 2 0 1 2", 0, "too slow"},
		"four slow":              {"slow,ok slow,ok slow,ok slow,ok", false, "0 1 2 3", 1, "want at most 3"},
		"second run is missing":  {"slow", false, "0", 1, "did not run again"},
		"without the flag":       {"slow,ok", true, "0", 1, "too slow"},
	} {
		t.Run(name, func(t *testing.T) {
			cmd := exec.Command(os.Args[0], "-test.run=^TestScriptedScenarios$", fmt.Sprint("-repeat-slow=", !tt.strict))
			cmd.Env = append(os.Environ(), scriptVariable+"="+tt.script)
			output, _ := cmd.CombinedOutput() // the exit code is checked below

			var runs []string
			for line := range strings.Lines(string(output)) {
				if number, ok := strings.CutPrefix(strings.TrimSpace(line), "running "); ok {
					runs = append(runs, number)
				}
			}
			verify.Equal(t, "runs", strings.Join(runs, " "), tt.wantRuns)
			verify.Equal(t, "exit code", cmd.ProcessState.ExitCode(), tt.wantCode)
			verify.Contains(t, "output", string(output), tt.wantOutput)
		})
	}
}

// scriptedRuns counts the runs of each scripted scenario.
var scriptedRuns = make(map[int]int)

// The scenarios share a name, as those of ROBUSTNESS_SEEDS=7,7,7 do.
func TestScriptedScenarios(t *testing.T) {
	script := strings.Fields(os.Getenv(scriptVariable))
	if len(script) == 0 {
		t.Skip("TestWhichScenariosAreRepeated runs it in another process")
	}
	t.Parallel()

	for i, word := range script {
		results := strings.Split(word, ",")[scriptedRuns[i]:]
		runInTurn(t, "queue/7", func(t *testing.T) {
			if len(results) == 0 {
				t.SkipNow()
			}
			fmt.Println("running", i)
			scriptedRuns[i]++
			failAsScripted(t, strings.Split(results[0], "+"))
		})
	}
}

func failAsScripted(t *testing.T, failures []string) {
	timing := watchTiming(t)
	if slices.Contains(failures, "cleanup") {
		t.Cleanup(t.Fail)
	}

	var found []history.Violation
	if slices.Contains(failures, "slow") {
		found = append(found, history.Violation{Message: "too slow", DependsOnSpeed: true})
	}
	if slices.Contains(failures, "unsafe") {
		found = append(found, history.Violation{Message: "two holders"})
	}
	check := history.Check{Name: "scripted", Run: func(history.History) []history.Violation { return found }}
	reportViolations(t, timing, history.History{}, check)
}
