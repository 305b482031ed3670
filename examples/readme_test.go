package examples

import (
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// TestGuides runs each block of the README once. These tests add a second copy, long work,
// a crash and an outage.

// findBlock returns the first code block of a page that contains the text.
func findBlock(t *testing.T, page, text string) string {
	t.Helper()
	for _, block := range readBlocks(t, page) {
		if strings.Contains(block.code, text) {
			return block.code
		}
	}
	t.Fatalf("%s has no code block with %q", page, text)
	return ""
}

// The README begins with a POST, a GET and a DELETE that have no parameters.
func TestBareCalls(t *testing.T) {
	calls := regexp.MustCompile(`(?m)^\$ (.*)`).FindAllStringSubmatch(findBlock(t, "README.md", "curl"), -1)
	if len(calls) != 3 {
		t.Fatalf("the README begins with the commands %q, want a POST, a GET and a DELETE", calls)
	}
	acquire, check, release := calls[0][1], calls[1][1], calls[2][1]
	code := strings.Join([]string{"set -e", acquire, `echo "working"`, check, release}, "\n")

	for name, test := range map[string]func(snippet){
		"second copy fails":                         snippet.refusesSecondCopy,
		"fails without its store":                   snippet.failsWithoutStore,
		"loss is a failure":                         snippet.failsAfterLoss,
		"crash with release-on-exit frees the lock": snippet.freesLockWithContainer,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newSnippet(t, code))
		})
	}

	t.Run("with wait", func(t *testing.T) {
		t.Parallel()
		option := findAll(t, "README.md", "add `(.*)` to queue")[0][1]
		newSnippet(t, strings.Replace(code, "-X POST", "-X POST "+option, 1)).keepsLockDuringLongWork()
	})
}

func (s snippet) refusesSecondCopy() {
	first, finish := s.start("")
	first.Await("working")
	awaitLongWork(s.t, s.sidecar)

	const httpError = 22
	for _, place := range []snippet{s, s.elsewhere()} {
		second, _ := place.start("")
		s.wantNoWork(second.WantExit(httpError, "409"), "of the second copy")
	}

	finish()
	first.WantExit(0)
	s.other.Must(201, "POST", s.path(), "")
}

func TestReadmeExecAndLibrary(t *testing.T) {
	python := strings.Replace(findBlock(t, "README.md", "import locksidecar"), `print("working")`, `__import__("os").system('echo "working"')`, 1)
	pythonPath := findAll(t, "docs/deploy/install.md", "`(PYTHONPATH=.*?)`")[0][1]
	for example, code := range map[string]string{
		"exec":   findBlock(t, "README.md", "locksidecar exec"),
		"Python": strings.Replace(pythonPath, "CLONE", shellQuote(sidecartest.Root), 1) + " /usr/bin/python3 -B - <<'END'\n" + python + "END",
	} {
		for name, test := range map[string]func(snippet){
			"long work keeps the lock": snippet.keepsLockDuringLongWork,
			"crash lets the next work": snippet.handsOverAfterCrash,
			"waits for its store":      snippet.waitsForStore,
		} {
			t.Run(example+"/"+name, func(t *testing.T) {
				t.Parallel()
				test(newSnippet(t, code))
			})
		}
	}
}

func (s snippet) handsOverAfterCrash() {
	crashed, _ := s.start("")
	crashed.Await("working")
	next, finish := s.elsewhere().start("")
	awaitWaiting(s.t, s.other)

	crashed.SignalGroup(syscall.SIGKILL)
	finish()
	next.WantExit(0, "working")
}

// waitsForStore checks a program that retries until the store returns.
func (s snippet) waitsForStore() {
	s.stopStore()
	p, finish := s.start("")
	finish()
	verify.Eventually(s.t, "the program reports the outage or has repeated its request", func() bool {
		return strings.Contains(p.Stderr.String(), "unavailable") || s.sidecar.Metric(`locksidecar_acquires_total{result="store_error"}`) >= 2
	})
	s.wantNoWork(p, "without the store")

	s.redis.Restart()
	p.Await("working")
}
