package examples

import (
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

const upgradePage = "docs/operate/upgrading.md"

// Each replacement of a removed flag must repeat a failed run, and skip the command after a success.
func TestReplacementsOfRemovedFlags(t *testing.T) {
	t.Parallel()
	rows := findAll(t, upgradePage, "(?m)^\\| `--(?:every|once)[^|]*\\| `(.*?)`")
	verify.AtLeast(t, "rows", len(rows), 4)

	for _, row := range rows {
		// With a yearly tick, no new one begins during the test. Every start is then late, so it must be quiet.
		flags := strings.NewReplacer("0 3 * * *'", "@yearly' --quiet", "0 * * * *'", "@yearly' --quiet").Replace(row[1])
		term := newTerminal(t, sidecartest.Start(t))
		start := "exec locksidecar exec " + flags + " report -- sh -c "

		term.start(start + "'exit 3'").WantExit(3)
		term.start(start+"'echo working'").WantExit(0, "working")
		term.start(start + "'exit 3'").WantExit(0)
	}
}

func TestSlidingWindowEndsAfterKeep(t *testing.T) {
	t.Parallel()
	line := findAll(t, "docs/running-once.md", `(?m)^locksidecar exec .*--keep 10m .*`)[0][0]
	term := newTerminal(t, sidecartest.Start(t))
	works := func(line string) bool {
		return strings.Contains(term.start(line).WantExit(0).Stdout.String(), "working")
	}

	verify.Equal(t, "the first start works", works(line), true)
	verify.Equal(t, "the second start works", works(line), false)

	short := strings.NewReplacer("10m", "1s", " cache ", " other ").Replace(line)
	verify.Equal(t, "the first start with a short window works", works(short), true)
	verify.Eventually(t, "a later start works", func() bool { return works(short) })
}

func TestOnlyTheCommandGetsARemovedGODEBUG(t *testing.T) {
	t.Parallel()
	line := findAll(t, upgradePage, `(?m)^GODEBUG=.*`)[0][0]
	term := newTerminal(t, sidecartest.Start(t))
	term.saveProgram("report.sh", `echo "got $GODEBUG"; exit 3`)

	term.start("export GODEBUG=tlskyber=0; "+line).WantExit(3, "got tlskyber=0")
	term.sidecar.Must(404, "GET", "/locks/report", "")
}
