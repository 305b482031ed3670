package clients

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// replica is a process that runs one schedule. README.md describes its protocol.
type replica struct {
	*sidecartest.Process
	t     *trial
	pid   int
	dir   string
	stdin *os.File
	read  int // the number of events consumed

	// A proxy counts these for a replica from [trial.replica].
	requests *atomic.Int64 // for schedules and locks
	sleeps   *atomic.Int64 // responses that say that no tick is due
}

// replicaConfig has the arguments of a replica, and its environment variables.
type replicaConfig struct {
	url, key, cron string
	options, env   []string
}

// replica starts a replica of the job, and observes its requests.
func (t *trial) replica(s sidecar, cron string, options ...string) *replica {
	t.Helper()
	return t.replicaVia(s, func(*url.URL) {}, cron, options...)
}

// replicaVia is like replica, and lets the scenario change each request.
func (t *trial) replicaVia(s sidecar, change func(*url.URL), cron string, options ...string) *replica {
	t.Helper()
	var requests, sleeps atomic.Int64
	proxyURL := s.proxy(func(proxy *httputil.ReverseProxy) {
		countSleeps(proxy, &sleeps)
		changeRequests(func(target *url.URL) {
			if strings.HasPrefix(target.Path, "/schedules/") || strings.HasPrefix(target.Path, "/locks/") {
				requests.Add(1)
			}
			change(target)
		})(proxy)
	})

	r := t.startReplica(replicaConfig{url: proxyURL, key: job, cron: cron, options: options})
	r.requests, r.sleeps = &requests, &sleeps
	return r
}

func countSleeps(proxy *httputil.ReverseProxy, sleeps *atomic.Int64) {
	proxy.ModifyResponse = func(response *http.Response) error {
		if !strings.HasPrefix(response.Request.URL.Path, "/schedules/") || response.StatusCode != http.StatusOK {
			return nil
		}

		body, err := io.ReadAll(response.Body)
		_ = response.Body.Close()
		response.Body = io.NopCloser(bytes.NewReader(body))

		var schedule struct{ Due *struct{} }
		if json.Unmarshal(body, &schedule) == nil && schedule.Due == nil {
			sleeps.Add(1)
		}
		return err
	}
}

func (t *trial) startReplica(config replicaConfig) *replica {
	t.Helper()
	args := slices.Concat(t.command, []string{config.key, config.cron}, config.options)
	if t.isCommand() {
		args = slices.Concat([]string{sidecartest.Binary(t), "schedule"}, flagsOf(config.options), []string{config.key, config.cron, "--"}, t.command)
	}

	cmd := sidecartest.Command(t, args[0], []string{"URL=" + config.url}, args[1:]...)
	cmd.Env = slices.Concat(cmd.Env, []string{"LC_ALL=C.UTF-8", "TZ=Asia/Kolkata"}, config.env) // a tick must be in UTC all the same

	// Closing stdin also ends a command's work, which has a process group of its own.
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	context.AfterFunc(t.Context(), func() { _ = writer.Close() })
	cmd.Stdin = reader

	r := &replica{Process: sidecartest.Launch(t, cmd), t: t, dir: cmd.Dir, stdin: writer}
	r.pid = cmd.Process.Pid
	return r
}

func (t *trial) isCommand() bool { return t.language == "command" }

// flagsOf translates options such as ttl_ms=5 into flags such as --ttl=5ms.
func flagsOf(options []string) (flags []string) {
	for _, option := range options {
		name, value, _ := strings.Cut(option, "=")
		name, isDuration := strings.CutSuffix(name, "_ms")
		if isDuration {
			value += "ms"
		}
		flags = append(flags, "--"+strings.ReplaceAll(name, "_", "-")+"="+value)
	}
	return flags
}

func (r *replica) send(command string) {
	r.t.Helper()
	if _, err := fmt.Fprintln(r.stdin, command); err != nil {
		r.t.Fatalf("writing to the replica: %v", err)
	}
}

// unread returns the events of the work that have not been consumed.
func (r *replica) unread() []event {
	var events []event
	for line := range strings.Lines(r.Stdout.String()) {
		words := strings.Fields(line)
		if strings.HasSuffix(line, "\n") && len(words) > 0 && (words[0] == "entered" || words[0] == "lost") {
			events = append(events, parseEvent(words))
		}
	}
	return events[r.read:]
}

// want checks the work's next event.
func (r *replica) want(word string) event {
	r.t.Helper()
	awaitEvent(r)
	got := r.unread()[0]
	r.read++
	if got.word != word {
		r.t.Fatalf("the replica wrote %v, want %s", got, word)
	}
	return got
}

// awaitEvent returns the first of the replicas that has an unread event.
func awaitEvent(replicas ...*replica) (first *replica) {
	t := replicas[0].t
	t.Helper()
	verify.Eventually(t, "a replica writes an event", func() bool {
		for _, first = range replicas {
			ended := first.Ended()
			if len(first.unread()) > 0 {
				return true
			}
			if ended {
				t.Fatal("the replica has exited")
			}
		}
		return false
	})
	return first
}

// run is one call of a replica's work.
type run struct {
	tick  time.Time
	token int64
}

// wantRun waits until the work starts, which must not be before its tick.
func (r *replica) wantRun() run {
	r.t.Helper()
	entered := r.want("entered")
	tick, _ := time.Parse(time.RFC3339, entered.fields["tick"])
	token, _ := strconv.ParseInt(entered.fields["token"], 10, 64)
	if runID(tick) != entered.fields["tick"] || token <= 0 {
		r.t.Fatalf("the replica wrote %v, want a tick in UTC and a fencing token", entered)
	}
	if now := time.Now(); now.Before(tick) {
		r.t.Fatalf("the tick %s has started at %s", runID(tick), now.UTC())
	}
	return run{tick, token}
}

func (r *replica) wantRunOf(tick time.Time) run {
	r.t.Helper()
	got := r.wantRun()
	if !got.tick.Equal(tick) {
		r.t.Fatalf("the replica runs the tick %s, want %s", runID(got.tick), runID(tick))
	}
	return got
}

// wantRunSince checks that the next run has this tick or a later one.
func (r *replica) wantRunSince(tick time.Time) run {
	r.t.Helper()
	got := r.wantRun()
	if got.tick.Before(tick) {
		r.t.Fatalf("the replica runs the tick %s, want %s or a later one", runID(got.tick), runID(tick))
	}
	return got
}

// wantNoEvent checks that the work has not started or lost its lock since the last check.
func (r *replica) wantNoEvent() {
	r.t.Helper()
	if events := r.unread(); len(events) > 0 {
		r.t.Fatalf("the replica wrote %v, want nothing", events)
	}
}

// wantIdle waits until the replica has been told to sleep, without a further run.
func (r *replica) wantIdle() {
	r.t.Helper()
	verify.Eventually(r.t, "the replica finds no due tick", func() bool {
		r.wantNoEvent()
		return r.sleeps.Load() > 0
	})
}

// awaitRequests waits until the replica has sent n more requests.
func (r *replica) awaitRequests(n int64) {
	r.t.Helper()
	want := r.requests.Load() + n
	verify.Eventually(r.t, "the replica tries again", func() bool { return r.requests.Load() >= want })
}

// wantNoRequests watches the replica for long enough to notice a timer that has overflowed, and so
// fires at once.
func (r *replica) wantNoRequests() {
	r.t.Helper()
	before := r.requests.Load()
	time.Sleep(500 * time.Millisecond)
	verify.Equal(r.t, "number of further requests", r.requests.Load()-before, 0)
}

// logged counts the messages that contain all the words.
func (r *replica) logged(words ...string) (count int) {
	for line := range strings.Lines(r.Stderr.String()) {
		if !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(line, word) }) {
			count++
		}
	}
	return count
}

func (r *replica) awaitLog(words ...string) {
	r.t.Helper()
	verify.Eventually(r.t, fmt.Sprintf("the replica logs a line with %q", words), func() bool { return r.logged(words...) > 0 })
}

func (r *replica) wantSilent() {
	r.t.Helper()
	verify.Equal(r.t, "the replica's messages", r.Stderr.String(), "")
}

// stop stops the schedule, and does not wait for a run in progress.
func (r *replica) stop() {
	r.t.Helper()
	if r.t.isCommand() {
		if err := os.WriteFile(filepath.Join(r.dir, "stopping"), nil, 0o600); err != nil {
			r.t.Fatal(err)
		}
		r.Signal(syscall.SIGTERM)
	} else {
		r.send("stop")
	}
	verify.Eventually(r.t, "the replica is stopping", func() bool { return r.Ended() || strings.Contains(r.Stdout.String(), "stopping\n") })
}

// cancel stops the schedule and its run.
func (r *replica) cancel() {
	r.t.Helper()
	if r.t.isCommand() {
		r.stop()
	}
	r.send("cancel")
}

// wantEnd checks that the call returns without a further run.
func (r *replica) wantEnd() {
	r.t.Helper()
	r.WantExit(0)
	if !r.t.isCommand() {
		verify.Contains(r.t, "the replica's output", r.Stdout.String(), "ended\n")
	}
	r.wantNoEvent()
}

// crash kills the replica, and with it a command's work.
func (r *replica) crash() {
	r.Signal(syscall.SIGKILL)
	_ = r.stdin.Close()
	r.WaitExit()
}
