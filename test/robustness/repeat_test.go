package robustness

import (
	"flag"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
)

// Scenarios that run together can starve each other without a recorded stall. A lower threshold for
// stalls would also relax safety checks, so a second run without the others decides instead.
var repeatSlow = flag.Bool("repeat-slow", false, "repeat a scenario once, alone, if it violates only checks that depend on speed")

// maxRepeats keeps the repetitions from hiding a fault that is frequent only under load.
const maxRepeats = 3

var (
	repeatsMu sync.Mutex
	toRepeat  []string // the names of subtests
	lastEnded string
)

// runWithRepeats runs the tests, and then each scenario that needs a second run. It returns the
// exit code. A test could not repeat them, because -run might exclude that test.
func runWithRepeats(m *testing.M) int {
	code := m.Run()
	if len(toRepeat) > maxRepeats {
		fmt.Printf("FAIL: %d scenarios need a second run, want at most %d: %v\n", len(toRepeat), maxRepeats, toRepeat)
		return 1
	}

	*repeatSlow = false
	for _, name := range toRepeat {
		fmt.Printf("repeating %s alone\n", name)
		pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(name), "/", "$/^") + "$"
		_ = flag.Set("test.run", pattern) // accepts any string

		lastEnded = ""
		code = max(code, m.Run())
		if lastEnded != name {
			fmt.Printf("FAIL: %s did not run again\n", name)
			code = 1
		}
	}
	return code
}

// timingFailures collects the failures of one scenario that depend on speed.
type timingFailures struct {
	t        *testing.T
	messages []string
}

// watchTiming must be a scenario's first call, so that its cleanup sees the failures of all others.
func watchTiming(t *testing.T) *timingFailures {
	f := &timingFailures{t: t}
	t.Cleanup(f.report)
	return f
}

func (f *timingFailures) errorf(format string, args ...any) {
	f.t.Helper()
	if *repeatSlow {
		f.messages = append(f.messages, fmt.Sprintf(format, args...))
	} else {
		f.t.Errorf(format, args...)
	}
}

// report schedules a second run, unless the scenario has also failed for another reason.
func (f *timingFailures) report() {
	repeatsMu.Lock()
	defer repeatsMu.Unlock()

	lastEnded = f.t.Name()
	if len(f.messages) == 0 {
		return
	}

	text := strings.Join(f.messages, "\n")
	if f.t.Failed() {
		f.t.Error(text)
		return
	}
	fmt.Printf("%s needs a second run; the logs of the first are in %s\n%s\n", f.t.Name(), f.t.ArtifactDir(), text)
	toRepeat = append(toRepeat, f.t.Name())
}
