package main

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/servertest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// A PID namespace stands for a container. It has the sidecar's cgroup, so all origins are unknown,
// and the tests send the container's requests themselves. See also origin_linux_test.go.

const (
	releaseOnExit = "RELEASE_ON_EXIT=true"
	inMemory      = "REDIS_MODE=memory"
)

// container runs its hook and other commands when the test tells it to.
type container struct {
	*sidecartest.Process
	t     *testing.T
	stdin io.Writer
}

func (p pod) startContainer(t *testing.T, settings ...string) container {
	t.Helper()
	return p.launchContainer(t, nil, `exec sh -c "$SCRIPT"`, settings...)
}

// launchContainer takes an entrypoint that runs $SCRIPT. The cgroup is optional.
func (p pod) launchContainer(t *testing.T, cgroup *sidecartest.Cgroup, entrypoint string, settings ...string) container {
	t.Helper()
	program, args := sidecartest.ContainerArgs("true")
	if output, err := sidecartest.Isolate(exec.Command(program, args...)).CombinedOutput(); err != nil {
		t.Skipf("this user may not create a PID namespace: %v: %s", err, output) // .ci/run lists these tests
	}

	// A process's start time is rounded down to 10 ms, and must follow the earlier requests.
	earlier := clock.BootTime()
	verify.Eventually(t, "the start time has advanced", func() bool { return clock.BootTime().Sub(earlier) > 11*time.Millisecond })

	program, args = sidecartest.ContainerArgs(entrypoint)
	cmd := sidecartest.Isolate(sidecartest.Command(t, program, append(settings, "URL="+p.URL), args...))
	cmd.Env = append(cmd.Env, `SCRIPT=exec 3>&1; sleep 600 & echo started
		while read n command && [ "$n" != exit ]; do output=$(eval "$command" 2>&1); echo "command $n: $?" $output; done`)
	if cgroup != nil {
		cgroup.Add(cmd)
	}
	stdin, err := cmd.StdinPipe()
	verify.NoError(t, err)

	c := container{sidecartest.Launch(t, cmd), t, stdin}
	c.Await("started")
	return c
}

// execute returns a command's exit code and its output on one line.
func (c container) execute(command string) (code, output string) {
	c.t.Helper()
	n := strings.Count(c.Stdout.String(), "\n")
	fmt.Fprintln(c.stdin, n, command)

	prefix := fmt.Sprintf("command %d: ", n)
	code, output, _ = strings.Cut(strings.TrimSpace(strings.TrimPrefix(c.Await(prefix), prefix)), " ")
	return code, output
}

// hookOutput runs the hook once, which must exit with 0.
func (c container) hookOutput() string {
	c.t.Helper()
	code, output := c.execute("locksidecar release-on-exit")
	if code != "0" {
		c.t.Fatalf("the hook exited with %s: %s", code, output)
	}
	return output
}

// awaitHook repeats the hook until its output has the given error, or is empty if there is none.
// On a busy machine, the hook can time out.
func (c container) awaitHook(want string) {
	c.t.Helper()
	verify.Eventually(c.t, "the hook gets a response", func() bool {
		output := c.hookOutput()
		matches := strings.Contains(output, want) && (output == "") == (want == "")
		if !matches && !strings.Contains(output, "no response") {
			c.t.Fatalf("the hook's output = %q, want %q", output, want)
		}
		return matches
	})
}

func (c container) runHook() container {
	c.t.Helper()
	c.awaitHook("")
	return c
}

func startWatchingPods(t *testing.T, settings ...string) (p, rival pod) {
	r := redistest.Start(t)
	return startOnRedis(t, r, append(settings, releaseOnExit)...), startOnRedis(t, r)
}

func TestLockIsReleasedWhenItsContainerExits(t *testing.T) {
	t.Parallel()
	p, rival := startWatchingPods(t)
	for _, end := range []func(container){
		func(c container) { c.Kill() },
		func(c container) { fmt.Fprintln(c.stdin, "exit") },
	} {
		c := p.startContainer(t).runHook()
		held := p.want(201, "", "POST report")
		rival.want(409, "held", "POST report")

		end(c)
		next := rival.want(201, "", "POST report?wait=1m")
		wantNext(t, next, held)
		rival.release("report", next)
	}

	p.Await("watching a container")
	p.Await(`"reason":"the container has exited","locks":1,"keys":["report"]`)
	for line := range strings.Lines(p.Stderr.String()) {
		if regexp.MustCompile(`"level":"(WARN|ERROR)".*(release-on-exit|lock lost)`).MatchString(line) {
			t.Errorf("the sidecar logged %s, want no warning", line)
		}
	}
}

// A script that fails right after its POST would otherwise exit before its hook, at every restart.
func TestPostWaitsForTheHookOfEachRun(t *testing.T) {
	t.Parallel()
	p, rival := startWatchingPods(t, "MAX_WAITERS=1")
	for range 3 {
		c := p.startContainer(t)

		// The refusal of one request shows that the other is waiting.
		responses := make(chan response, 2)
		for range 2 {
			go func() { responses <- p.request("POST report?wait=1m") }()
		}
		if first := <-responses; !first.Is(429, "too_many_waiters") {
			t.Fatalf("before the hook, a POST got %s, want one to wait and one to exceed the limit", first)
		}

		c.runHook()
		held := <-responses
		verify.Equal(t, "status after the hook", held.Status, 201)

		c.Kill()
		next := rival.want(201, "", "POST report?wait=1m")
		wantNext(t, next, held)
		rival.release("report", next)
	}
}

// Kubernetes reports FailedPostStartHook if a container exits before its hook has.
func TestShortCommandOutlastsTheHook(t *testing.T) {
	t.Parallel()
	for _, command := range []string{
		"locksidecar exec report -- true",
		"locksidecar lock report",
		"locksidecar status report",
		"locksidecar ls",
	} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			p := startPod(t, inMemory, releaseOnExit)
			c := p.startContainer(t)
			job := sidecartest.Launch(t, sidecartest.Command(t, "sh", []string{"URL=" + p.URL}, "-c", command+" >&2; echo ended"))

			// The startup probe does not wait. Its runs give the command time to end too early.
			start := time.Now()
			for range 5 {
				p.cli().want(0, "wait --max 0s")
			}
			if job.Stdout.String() != "" && time.Since(start) < 4*time.Second {
				t.Fatal("the command ended before the hook, want it to wait")
			}

			c.runHook()
			job.WantExit(0)
		})
	}
}

// Whether the sidecar first notices the exit or the closed connection, the wait must end.
func TestExitEndsTheWaitsOfItsContainer(t *testing.T) {
	t.Parallel()
	p, rival := startWatchingPods(t)
	c := p.startContainer(t).runHook()
	p.want(201, "", "POST report")
	waiter := p.wait("report")

	c.Kill()
	if got := <-waiter; !got.Is(400, "caller_gone") || !strings.Contains(got.Body, "container") {
		t.Fatalf("the waiter got %s, want caller_gone with the container as the cause", got)
	}
	rival.want(201, "", "POST report?wait=1m")
}

func TestSIGTERMLeavesTheLockOfARunningContainer(t *testing.T) {
	t.Parallel()
	p, rival := startWatchingPods(t, "SHUTDOWN_MODE=guarded")
	p.startContainer(t).runHook()
	p.want(201, "", "POST report?ttl=5m")

	p.Signal(syscall.SIGTERM)
	p.WantExit(0, `"dropped":0`, `"left_to_expire":1`)
	rival.want(409, "held", "POST report")
}

// The hook is later than the sidecar waits for it, and the command gets its old lock confirmed first.
func TestLateHookKeepsTheLocksOfItsContainer(t *testing.T) {
	t.Parallel()
	p, rival := startWatchingPods(t)
	for _, key := range []string{"left", "repeated?owner=1", "read", "extended"} {
		p.want(201, "", "POST "+key)
	}

	c := p.startContainer(t)
	verify.Contains(t, "the refusal", p.want(409, "held", "POST left").Body, "until a DELETE")
	p.want(200, "", "POST repeated?owner=1")
	p.want(200, "", "GET read")
	p.want(200, "", "PATCH extended")
	p.want(201, "", "POST new")
	c.runHook()

	rival.want(201, "", "POST left?wait=1m")
	for _, key := range []string{"repeated", "read", "extended", "new"} {
		rival.want(409, "held", "POST "+key)
		p.want(200, "", "GET "+key)
	}
	verify.Contains(t, "the warning", p.Await("keeping locks of an earlier run"), `"keys":["extended","read","repeated"]`)
}

// A sidecar that resumes finds both the exit and a request of the restarted container. Either
// can be first, so there are 20 rounds. Each waits 5 s for a hook, so several sidecars share them.
func TestPausedSidecarKeepsTheLockOfTheRestartedContainer(t *testing.T) {
	t.Parallel()
	var sidecars sync.WaitGroup
	for i := range 5 {
		sidecars.Go(func() { t.Run(fmt.Sprint(i), func(t *testing.T) { restartWhilePaused(t, 4) }) })
	}
	sidecars.Wait()
}

func restartWhilePaused(t *testing.T, rounds int) {
	p, rival := startWatchingPods(t)
	conn, err := net.Dial("tcp", strings.TrimPrefix(p.URL, "http://"))
	verify.NoError(t, err)
	defer conn.Close()
	responses := bufio.NewReader(conn)

	for round := range rounds {
		key := fmt.Sprint("k", round)
		send := func() { fmt.Fprintf(conn, "POST /locks/%s?owner=1 HTTP/1.1\r\nHost: localhost\r\n\r\n", key) }
		receive := func() response {
			raw, err := http.ReadResponse(responses, nil)
			verify.NoError(t, err)
			return sidecartest.ReadResponse(raw)
		}

		old := p.startContainer(t).runHook()
		send()
		before := receive()

		p.Signal(syscall.SIGSTOP)
		old.Kill()
		send()
		p.Signal(syscall.SIGCONT)

		after := receive()
		if after.Status != 201 {
			t.Fatalf("round %d: the restarted container got %s, want a new grant", round, after)
		}
		wantNext(t, after, before)
		rival.want(409, "held", "POST "+key)
		p.release(key, after)
	}
}

func TestHookThatThePausedSidecarReadsLaterReleasesOnlyOlderLocks(t *testing.T) {
	t.Parallel()
	p, rival := startWatchingPods(t)
	p.want(201, "", "POST left")
	c := p.startContainer(t)
	p.want(201, "", "POST new")

	p.Signal(syscall.SIGSTOP)
	verify.Contains(t, "the hook's output", c.hookOutput(), "no response")
	c.Kill()
	p.Signal(syscall.SIGCONT)

	// The sidecar cannot know that the next run has not used the second lock.
	rival.want(201, "", "POST left?wait=1m")
	p.want(200, "", "GET new")
	p.startContainer(t).runHook()
	rival.want(201, "", "POST new?wait=1m")
}

func TestRestartedSidecarWarnsUntilTheNextHook(t *testing.T) {
	t.Parallel()
	r := redistest.Start(t)
	settings := []string{releaseOnExit, "STATE_DIR=" + t.TempDir()}
	first := startOnRedis(t, r, settings...)
	c := first.startContainer(t).runHook()
	first.want(201, "", "POST report?ttl=15s")
	first.want(200, "", "GET report") // the journal records a delivery only after the POST's response
	first.Kill()

	second := startOnRedis(t, r, settings...)
	verify.Contains(t, "the warning", second.Await("no container is watched"), `"key":"report"`)
	c.Kill()
	second.want(200, "", "GET report")

	second.startContainer(t).runHook()
	second.want(201, "", "POST report")
}

// The sidecar cannot know whether the container used a recovered lock before the sidecar's start.
func TestWarningsGiveARemedyForALockThatWasRecoveredAfterTheContainersStart(t *testing.T) {
	t.Parallel()
	r := redistest.Start(t)
	settings := []string{releaseOnExit, "STATE_DIR=" + t.TempDir(), fmt.Sprint("LISTEN=127.0.0.1:", servertest.FreePort())}
	first := startOnRedis(t, r, settings...)
	dead := first.startContainer(t).runHook()
	first.want(201, "", "POST report?ttl=5m")
	first.want(200, "", "GET report")
	first.Kill()
	dead.Kill()

	waiting := first.startContainer(t)
	second := startOnRedis(t, r, settings...)
	verify.Contains(t, "the warning", second.Await("no container is watched"), "unlock KEY --force")
	waiting.runHook()
	verify.Contains(t, "the warning after the hook", second.Await("keeping locks"), "unlock KEY --force")
	second.want(409, "held", "POST report")

	second.cli().want(0, "unlock report --force")
	second.want(201, "", "POST report")
}

// The hook and exec inherit an environment that was written for the application.
func TestCommandsAcceptTheApplicationsEnvironment(t *testing.T) {
	t.Parallel()
	r := redistest.Start(t)
	for _, variable := range []string{"GODEBUG=fips140=only", "LOCKSIDECAR_URL=${LOCKSIDECAR_URL#http://}"} {
		p := startOnRedis(t, r, releaseOnExit)
		p.cli().shell(0, variable+" locksidecar exec report -- echo worked", "worked")
		commander{t: t, env: []string{"REDIS_ADDRS=" + r.Addr()}}.shell(0, variable+" locksidecar exec --direct report -- echo worked", "worked")

		// Outside a container, the sidecar receives the hook's message and rejects it.
		p.cli().shell(0, variable+" locksidecar release-on-exit")
		p.Await("shareProcessNamespace")
	}
}

func TestHookUsesTheAPIToken(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "token")
	verify.NoError(t, os.WriteFile(file, []byte("0123456789abcdef\r\n"), 0o600))
	p := startPod(t, inMemory, releaseOnExit, "API_TOKEN_FILE="+file)

	for _, settings := range [][]string{nil, {"API_TOKEN_FILE=" + file + "-missing"}} {
		p.startContainer(t, settings...).awaitHook("the API token is missing or wrong")
	}
	p.Await("the API token is missing or wrong")

	p.startContainer(t, "API_TOKEN_FILE="+file).runHook()
	p.Await("watching a container")
}

func TestHookReachesASidecarOnAUnixSocket(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("", "api") // the path of a socket must be short
	verify.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })

	url := "unix://" + filepath.Join(dir, "socket")
	p := startPod(t, inMemory, releaseOnExit, "LISTEN="+url)
	p.URL = url
	p.startContainer(t).runHook()
	p.Await("watching a container")
}

// A user who guesses this name must not be sent to the hook, which exits with 0.
func TestReleaseIsNotCorrectedToTheHook(t *testing.T) {
	t.Parallel()
	release := sidecartest.Launch(t, sidecartest.Command(t, sidecartest.Binary(t), nil, "release", "report"))
	release.WantExit(64, `"locksidecar"; run: locksidecar unlock KEY`)
}

// Kubernetes kills a container whose hook fails.
func TestHookAlwaysExitsWithZero(t *testing.T) {
	t.Parallel()
	watching, plain := startPod(t, inMemory, releaseOnExit), startPod(t, inMemory)
	watching.want(201, "", "POST report")
	pipe := filepath.Join(t.TempDir(), "pipe")
	verify.NoError(t, syscall.Mkfifo(pipe, 0o600))

	for want, args := range map[string][]string{
		"LOCKSIDECAR_RELEASE_ON_EXIT=true": {"--url", plain.URL},
		"shareProcessNamespace":            {"--url", watching.URL},
		"no response":                      {"--url", watching.URL, "--token-file", pipe},
		"invalid --url":                    {"--url", "nonsense"},
		"same pod":                         {"--url", "http://locks.invalid:5625"},
		"unknown flag":                     {"--all"},
		"no arguments":                     {"app"},
	} {
		verify.Eventually(t, "the hook reports: "+want, func() bool { // on a busy machine, it can time out first
			cmd := sidecartest.Command(t, sidecartest.Binary(t), nil, append([]string{"release-on-exit"}, args...)...)
			return strings.Contains(sidecartest.Launch(t, cmd).WantExit(0).Stderr.String(), want)
		})
	}
	watching.want(200, "", "GET report")
	watching.Await("shareProcessNamespace")
}

func TestSocketExistsOnlyWithTheSetting(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]bool{releaseOnExit: true, "LOG_LEVEL=info": false} {
		url := startPod(t, inMemory, setting).URL
		sockets, err := os.ReadFile("/proc/net/unix")
		verify.NoError(t, err)
		name := "@locksidecar/" + url[strings.LastIndex(url, ":")+1:] + "\n"
		verify.Equal(t, "with "+setting+", the socket exists", strings.Contains(string(sockets), name), want)
	}
}
