package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/servertest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// In these tests, each run of a container has its own cgroup, and sends its own requests.

// injectedPod is a sidecar with the injector's settings for several containers.
type injectedPod struct {
	pod
	rival   pod
	hookDir string
}

func startInjectedPod(t *testing.T, settings ...string) injectedPod {
	dir := t.TempDir()
	verify.NoError(t, os.MkdirAll(filepath.Join(dir, "started/..data"), 0o755))
	r := redistest.Start(t)
	return injectedPod{startOnRedis(t, r, append(settings, "HOOK_DIR="+dir)...), startOnRedis(t, r), dir}
}

// createMounts does what the kubelet does before it starts a container that has the hook.
func (p injectedPod) createMounts(t *testing.T, name string) {
	verify.NoError(t, os.MkdirAll(filepath.Join(p.hookDir, "started", name), 0o755))
}

func (p injectedPod) startHooked(t *testing.T, name string) container {
	t.Helper()
	p.createMounts(t, name)
	return p.startInCgroup(t).runHook()
}

// startInCgroup starts a container that, as usual, cannot create cgroups.
func (p pod) startInCgroup(t *testing.T) container {
	t.Helper()
	cgroup := sidecartest.NewCgroup(t)
	return p.launchContainer(t, &cgroup, `findmnt -lno TARGET -t cgroup2 | xargs -n 1 mount -o remount,bind,ro &&
		exec setpriv --bounding-set -sys_admin sh -c "$SCRIPT"`)
}

// run returns how long a command took, which must succeed.
func (c container) run(command string) time.Duration {
	c.t.Helper()
	start := time.Now()
	if code, output := c.execute("locksidecar " + command); code != "0" {
		c.t.Fatalf("locksidecar %s exited with %s: %s", command, code, output)
	}
	return time.Since(start)
}

// wantHeld is conclusive after an exit, because the sidecar applies exits before each request.
// A list keeps no lock held.
func (p pod) wantHeld(t *testing.T, want ...string) {
	t.Helper()
	list := p.request("GET /locks").Body
	verify.Equal(t, "held locks in "+list, strings.Count(list, `"held":{`), len(want))
	for _, key := range want {
		verify.Contains(t, "the held locks", list, fmt.Sprintf(`"key":%q`, key))
	}
}

func (p pod) exitWarnings() int {
	return strings.Count(p.Stderr.String(), `"WARN","msg":"release-on-exit`)
}

func TestExitReleasesOnlyTheLocksOfItsContainer(t *testing.T) {
	t.Parallel()
	p := startInjectedPod(t)
	initContainer := p.startInCgroup(t)
	initContainer.run("lock init")
	initContainer.Kill()

	app, second, debug := p.startHooked(t, "app"), p.startHooked(t, "second"), p.startInCgroup(t)
	app.run("lock app")
	app.run("lock shared")
	second.run("lock second")
	second.run("status shared")
	second.run("ls")
	debug.run("lock debug")
	p.want(201, "", "POST unknown")
	p.want(200, "", "GET app") // as with kubectl exec in the sidecar's container

	app.Kill()
	p.rival.want(201, "", "POST app?wait=1m")
	verify.Contains(t, "the warning", p.Await("keeping locks of a container that has exited"), `"keys":["shared"]`)
	p.startHooked(t, "app")
	p.wantHeld(t, "init", "shared", "second", "debug", "unknown")

	second.Kill()
	p.wantHeld(t, "init", "debug", "unknown")
}

// The annotation states that no other container relies on a lock of the named one.
func TestOneContainerKeepsNoLockForAReader(t *testing.T) {
	t.Parallel()
	p := startInjectedPod(t, releaseOnExit)
	p.startInCgroup(t).run("lock init")

	app, forward := p.startHooked(t, "app"), p.startInCgroup(t)
	app.run("lock app")
	forward.run("lock forward")
	forward.run("status app")
	p.want(201, "", "POST unknown")

	app.Kill()
	p.wantHeld(t, "init", "forward")
	p.startInCgroup(t).run("lock between-runs")
	p.startHooked(t, "app").Kill()
	p.wantHeld(t, "init", "forward", "between-runs")
	verify.Equal(t, "warnings about a kept lock", strings.Count(p.Stderr.String(), "keeping locks"), 0)
}

func TestOneContainersStartReleasesTheLocksOfARunThatTheSidecarHasMissed(t *testing.T) {
	t.Parallel()
	r := redistest.Start(t)
	settings := []string{releaseOnExit, fmt.Sprint("LISTEN=127.0.0.1:", servertest.FreePort())}
	first := startOnRedis(t, r, settings...)
	app := first.startInCgroup(t).runHook()
	first.Kill()

	second := startOnRedis(t, r, settings...)
	app.run("lock report")
	app.Kill()
	second.startInCgroup(t).runHook()
	second.wantHeld(t)
}

// systemd and Docker move their processes to cgroups that no hook reports.
func TestOneContainerThatMayNestCgroupsGetsAllLocks(t *testing.T) {
	t.Parallel()
	p := startInjectedPod(t, releaseOnExit)
	p.createMounts(t, "app")
	cgroup := sidecartest.NewCgroup(t)
	privileged := p.launchContainer(t, &cgroup, `exec sh -c "$SCRIPT"`).runHook()

	p.startInCgroup(t).run("lock nested")
	privileged.Kill()
	p.wantHeld(t)
}

// That is so with cgroup v1.
func TestExitReleasesNothingIfSeveralContainersShareACgroup(t *testing.T) {
	t.Parallel()
	p := startInjectedPod(t)
	p.createMounts(t, "app")
	app := p.startContainer(t).runHook()
	p.createMounts(t, "second")
	p.startContainer(t).runHook()

	app.run("lock report --ttl 3s")
	p.Await("needs cgroup v2")
	verify.Contains(t, "the warning", p.Await("no container is watched"), filepath.Join(p.hookDir, "bin/locksidecar release-on-exit"))
	app.Kill()
	p.startContainer(t).runHook()
	p.wantHeld(t, "report")
}

func TestOnlyAContainerWhoseHookIsDueWaits(t *testing.T) {
	t.Parallel()
	const hookWait = 5 * time.Second
	p := startInjectedPod(t, "MAX_WAITERS=1")
	proxy := p.startInCgroup(t)
	for _, command := range []string{"exec migration -- true", "lock proxy"} {
		if took := proxy.run(command); took >= hookWait {
			t.Errorf("%s took %v in an init container, want no wait for a hook", command, took)
		}
	}

	// The script fails at once. The refusal of one request shows that the other is waiting.
	p.createMounts(t, "app")
	app := p.startInCgroup(t)
	fmt.Fprintln(app.stdin, `0 for i in 1 2; do (exec >&3 2>&3; locksidecar lock report --wait 1m && echo granted) & done`)
	app.Await("LOCKSIDECAR_MAX_WAITERS")
	if took := proxy.run("lock other"); took >= hookWait {
		t.Errorf("a native sidecar's request took %v, want no wait for another container's hook", took)
	}

	app.runHook()
	app.Await("granted")
	app.Kill()
	p.wantHeld(t, "proxy", "other")
}

func TestInjectedSidecarWarnsOnceOfALockThatNoExitWouldRelease(t *testing.T) {
	t.Parallel()
	withoutHooks, host := startPod(t, inMemory, "HOOK_DIR="+t.TempDir()), startPod(t, inMemory)
	withoutHooks.want(201, "", "POST limited?ttl=2s&max_hold=1h")
	withoutHooks.awaitRenewals("limited", 2)
	verify.Equal(t, "warnings about a lock with max_hold", withoutHooks.exitWarnings(), 0)

	for _, p := range []pod{withoutHooks, host} {
		p.want(201, "", "POST report?ttl=2s")
		p.awaitRenewals("report", 2)
	}
	verify.Contains(t, "the warning", withoutHooks.Await("no container is watched"), "use locksidecar exec or max_hold")
	verify.Equal(t, "warnings", withoutHooks.exitWarnings(), 1)
	verify.Equal(t, "warnings on a host", host.exitWarnings(), 0)

	hooked := startInjectedPod(t)
	hooked.startHooked(t, "app").run("lock report --ttl 2s")
	hooked.awaitRenewals("report", 2)
	verify.Equal(t, "warnings about a watched container", hooked.exitWarnings(), 0)
}
