package examples

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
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
}

func startReports(t *testing.T) *reports {
	r := &reports{ticks: make(chan string, 1000), answer: make(chan struct{})}
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		r.ticks <- strings.TrimPrefix(request.URL.Path, "/")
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
// and be recorded, and the new replica must continue with a later tick.
func (r *reports) replaceDuringRun(t *testing.T, sidecar *sidecartest.Process, exitCode int, startReplica func() *sidecartest.Process) {
	old := startReplica()
	tick := r.nextTick(t)
	old.SignalGroup(syscall.SIGTERM)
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
	if response := sidecar.Call("POST", "/locks/nightly-report?id="+tick.UTC().Format(time.RFC3339)); !response.Is(409, "done") {
		t.Errorf("response for the tick %v = %v, want the code done", tick, response)
	}

	replacement.SignalGroup(syscall.SIGTERM)
	replacement.WantExit(exitCode)
}

func scheduleInFastAPI(t *testing.T, r *reader) {
	// Debian's FastAPI is older than 0.93, which added the parameter lifespan.
	const application = `
import urllib.request
app.router.lifespan_context = lifespan
async def send_report(tick):
    await asyncio.to_thread(urllib.request.urlopen, %q + tick.isoformat())
`
	term, reports := newTerminal(t, sidecartest.Start(t)), startReports(t)
	term.save("main.py", everySecond(r.next("python"))+fmt.Sprintf(application, reports.url))
	command := "PYTHONPATH=clients/python/src exec /usr/bin/python3 -m " + strings.TrimSpace(r.next("sh")) + " --port 0"
	reports.replaceDuringRun(t, term.sidecar, 0, func() *sidecartest.Process { return term.start(command) })
}

func scheduleInGunicorn(t *testing.T, r *reader) {
	const application = `import urllib.request
def send_report(tick):
    urllib.request.urlopen(%q + tick.isoformat())
def application(environ, start_response):
    raise NotImplementedError
`
	const command = "PYTHONPATH=clients/python/src exec /usr/bin/python3 -m gunicorn --bind 127.0.0.1:0 --timeout 600 --graceful-timeout 600 wsgi"
	term, reports := newTerminal(t, sidecartest.Start(t)), startReports(t)
	term.save("wsgi.py", fmt.Sprintf(application, reports.url)+everySecond(r.next("python")))
	reports.replaceDuringRun(t, term.sidecar, 0, func() *sidecartest.Process { return term.start(command) })
}

func scheduleInExpress(t *testing.T, r *reader) {
	const application = "const sendReport = async (tick) => (await fetch(%q + tick.toISOString())).text();\n"
	sidecar, reports := sidecartest.Start(t), startReports(t)
	server := strings.Replace(everySecond(r.next("js")), "listen(3000)", "listen(0, '127.0.0.1')", 1)
	command := nodeCommand(t, fmt.Sprintf(application, reports.url)+server)

	// An import ignores NODE_PATH, but Express finds its own dependencies there.
	if err := os.Symlink("/usr/share/nodejs/express", filepath.Join(filepath.Dir(command[1]), "node_modules/express")); err != nil {
		t.Fatal(err)
	}
	command = append([]string{"env", "NODE_PATH=/usr/share/nodejs"}, command...)
	reports.replaceDuringRun(t, sidecar, 0, func() *sidecartest.Process { return start(t, sidecar, command...) })
}

func scheduleInSpring(t *testing.T, r *reader) {
	const program = `import io.github.locksidecar.*;
import org.springframework.context.annotation.*;
import org.springframework.stereotype.Component;
public class Server {
	public static void main(String[] args) {
		var context = new AnnotationConfigApplicationContext();
		context.register(Jobs.class, Reports.class);
		context.registerShutdownHook();
		context.refresh();
	}
}
class Reports implements AutoCloseable {
	volatile boolean closed;
	void send(java.time.Instant tick) throws Exception {
		java.net.URI.create(%q + tick).toURL().openStream().close();
		if (closed) throw new IllegalStateException("closed during a run");
	}
	public void close() { closed = true; }
}
%s`
	sidecar, reports := sidecartest.Start(t), startReports(t)
	command := springCommand(t, fmt.Sprintf(program, reports.url, everySecond(r.next("java"))))
	reports.replaceDuringRun(t, sidecar, 128+int(syscall.SIGTERM), func() *sidecartest.Process { return start(t, sidecar, command...) })
}

func scheduleInGo(t *testing.T, r *reader) {
	const program = `package main
import ("context"; "net/http"; "os/signal"; "syscall"; "time"; "golang.org/x/sync/errgroup"; "github.com/locksidecar/locksidecar/client")
func serve(ctx context.Context) error { <-ctx.Done(); return nil }
func sendReport(ctx context.Context, tick time.Time) error {
	request, _ := http.NewRequestWithContext(ctx, "GET", %q+tick.Format(time.RFC3339), nil)
	_, err := http.DefaultClient.Do(request)
	return err
}
func run(ctx context.Context, locks *client.Client) error { %s }
func main() {
	locks, err := client.New(client.Config{})
	if err == nil { err = run(context.Background(), locks) }
	if err != nil { panic(err) }
}`
	sidecar, reports := sidecartest.Start(t), startReports(t)
	command := goCommand(t, fmt.Sprintf(program, reports.url, everySecond(r.next("go"))))
	reports.replaceDuringRun(t, sidecar, 0, func() *sidecartest.Process { return start(t, sidecar, command...) })
}

func scheduleCommand(t *testing.T, r *reader) {
	term, reports := newTerminal(t, sidecartest.Start(t)), startReports(t)
	term.save("report.sh", fmt.Sprintf("#!/bin/sh\ntrap '' TERM\ncurl -fsS %s$LOCK_RUN_ID\n", reports.url))
	term.run("chmod +x report.sh")
	command := "exec " + everySecond(r.next("sh"))
	reports.replaceDuringRun(t, term.sidecar, 0, func() *sidecartest.Process { return term.start(command) })
}
