package examples

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

var nightly = regexp.MustCompile(`(CRON_TZ=\S+ )?0 3 \* \* \*`)

// everySecond makes a block's schedule fast enough for a test.
func everySecond(code string) string { return nightly.ReplaceAllString(code, "@every 1s") }

// makeTickDue records an old success, so that the guide's job runs as soon as its schedule starts.
func makeTickDue(t *testing.T, sidecar *sidecartest.Process) {
	t.Helper()
	id := time.Now().UTC().AddDate(0, 0, -2).Format(time.RFC3339)
	start(t, sidecar, sidecartest.Binary(t), "exec", "--id", id, "nightly-report", "--", "true").WantExit(0)
}

func scheduleAndMonitor(t *testing.T, r *reader) {
	term := newTerminal(t, sidecartest.Start(t))
	program, monitor := everySecond(r.next("python")), r.next("sh")
	term.start(monitor).WantExit(1)

	first, second := startProgram(term, "python", program), startProgram(term, "python", program)
	var runs []string
	verify.Eventually(t, "three ticks have run", func() bool {
		runs = slices.Sorted(strings.Lines(first.Stdout.String() + second.Stdout.String()))
		return len(runs) >= 3
	})
	if len(slices.Compact(slices.Clone(runs))) != len(runs) {
		t.Errorf("runs = %q, want each tick once", runs)
	}
	term.run(everySecond(monitor))
}

// reports is the service that the guide's work calls. It answers when the test lets it.
type reports struct {
	url    string // the tick is appended
	ticks  chan string
	answer chan struct{} // closed to answer all requests

	terminate  func(replica *sidecartest.Process)
	toldToStop bool // the work receives the signal, so its run fails
}

func startReports(t *testing.T) *reports {
	r := &reports{ticks: make(chan string, 1000), answer: make(chan struct{})}
	r.terminate = func(replica *sidecartest.Process) { replica.SignalGroup(syscall.SIGTERM) }
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		if tick := strings.TrimPrefix(request.URL.Path, "/"); tick != "" {
			r.ticks <- tick
		}
		select {
		case <-r.answer:
		case <-t.Context().Done():
		}
	}))
	t.Cleanup(server.Close)
	r.url = server.URL + "/"
	return r
}

func (r *reports) nextTick(t *testing.T) time.Time {
	t.Helper()
	verify.Eventually(t, "a run has started", func() bool { return len(r.ticks) > 0 })
	tick, err := time.Parse(time.RFC3339, <-r.ticks)
	if err != nil {
		t.Fatal(err)
	}
	return tick
}

// replaceDuringRun stops a replica during a run, as a rolling update does. The run must finish
// and, unless it was told to stop, be recorded. The new replica must continue with a later tick.
func (r *reports) replaceDuringRun(t *testing.T, sidecar *sidecartest.Process, exitCode int, startReplica func() *sidecartest.Process) {
	makeTickDue(t, sidecar)
	old := startReplica()
	tick := r.nextTick(t)
	r.terminate(old)
	replacement := startReplica()
	awaitWaiting(t, sidecar)
	if old.Ended() || len(r.ticks) > 0 {
		t.Fatalf("during the run, the old replica has ended = %v, and %d more runs have started; want neither", old.Ended(), len(r.ticks))
	}

	close(r.answer)
	old.WantExit(exitCode)
	if next := r.nextTick(t); !next.After(tick) {
		t.Errorf("the tick after %v = %v, want a later one", tick, next)
	}
	if response := sidecar.Call("POST", "/locks/nightly-report?id="+tick.UTC().Format(time.RFC3339)); response.Is(409, "done") == r.toldToStop {
		t.Errorf("response for the tick %v = %v, want the code done: %v", tick, response, !r.toldToStop)
	}

	r.terminate(replacement)
	replacement.WantExit(exitCode)
}

func scheduleCommand(t *testing.T, r *reader) {
	block := r.next("sh")
	scheduleBackup(t, block)

	// Each run lasts until it has both its response and SIGTERM. If a run ended earlier, the
	// signal could arrive between two runs, and the exit code would be 0.
	const report = `#!/bin/sh
sleep 600 &
trap : TERM
(trap '' TERM; exec curl -fsS %s$LOCK_RUN_ID) || exit
until wait; do :; done
`
	term, reports := newTerminal(t, sidecartest.Start(t)), startReports(t)
	term.save("report.sh", fmt.Sprintf(report, reports.url))
	term.run("chmod +x report.sh")
	command := "exec " + everySecond(block)
	reports.toldToStop = true
	reports.replaceDuringRun(t, term.sidecar, 128+int(syscall.SIGTERM), func() *sidecartest.Process { return term.start(command) })
}
