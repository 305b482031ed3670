package examples

import (
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// A reader adds these lines to the script of "help lock".
func TestHelpExamplesReadTheTokenOfLock(t *testing.T) {
	t.Parallel()
	acquire, _, _ := strings.Cut(helpExample(t, "lock"), "\n")
	script := acquire + "\n"
	for _, command := range []string{"extend", "status", "unlock"} {
		for line := range strings.Lines(helpExample(t, command)) {
			if strings.Contains(line, "--fencing-token") {
				script += line
			}
		}
		verify.Contains(t, "the script", script, "locksidecar "+command)
	}

	sidecar := sidecartest.Start(t)
	start(t, sidecar, "sh", "-euc", script).WantExit(0)
	sidecar.Must(404, "GET", "/locks/nightly-report", "")
}
