package main

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

const (
	releaseOnExit = "LOCKSIDECAR_RELEASE_ON_EXIT=true"

	// A single round varies by more than the target allows.
	settingRounds = 61
)

// containerKilled measures the handover of an unbound lock whose container is killed.
func containerKilled(r *runner) []result {
	store := r.startRedis()
	holder := r.startSidecars(1, store.addr, releaseOnExit)[0]
	rival := r.startSidecars(1, store.addr)
	next := r.contendingWorkers(rival, "unbound", 1)[0]

	var durations []time.Duration
	for range max(10, r.rounds(200)) {
		container := r.startContainer(holder, `curl -qfsS --noproxy '*' -o /dev/null -X POST "$LOCKSIDECAR_URL/locks/unbound"`)
		durations = append(durations, r.handoverAfterKill(container, rival, next))
	}
	return []result{result{
		name: "Handover after a container with an unbound lock and release-on-exit is killed, p99", unit: "ms",
		value: 1e3 * percentile(durations, 99), detail: "p50 " + seconds(percentile(durations, 50)),
	}.atMost(maxExitHandoverMS)}
}

// releaseOnExitCost measures a plain cycle while the sidecar watches a container, with the setting
// off, and while the latest release watches one.
func releaseOnExitCost(r *runner) []result {
	store := r.startRedis()
	release := sidecartest.LatestRelease()
	watching := r.startSidecars(1, store.addr, releaseOnExit)[0]
	plain := r.startSidecars(1, store.addr)[0]
	previous := r.startVersion(must(release.Build()), 1, r.startRedis().addr, releaseOnExit)[0] // with restart guard keys of its own

	for _, sidecar := range []*process{watching, previous} {
		container := r.startContainer(sidecar, "true")
		defer container.Wait()
		defer container.Process.Kill()
	}

	costOf := func(sidecar *process) func() cycleCost {
		return r.costOf(r.uncontendedWorkers(sidecar, 1)[0], sidecar.cpuClock, unlimited)
	}
	costs := interleave(r.rounds(settingRounds), costOf(watching), costOf(plain), costOf(previous))
	return []result{
		compareBy(cycleCost.latency, costs[0], costs[1]).result("Acquire and release with release-on-exit, p50", "without it", seconds).atMost(maxSettingCost),
		compareBy(cycleCost.cpu, costs[0], costs[1]).result("Acquire and release with release-on-exit, sidecar CPU", "without it", seconds).atMost(maxSettingCost),
		compareBy(cycleCost.latency, costs[0], costs[2]).result("Acquire and release with release-on-exit against the latest release, p50", release.Version, seconds).atMost(maxHookSlowdown),
	}
}

// startContainer starts a PID namespace that runs the hook and a command, and then stays idle.
func (r *runner) startContainer(sidecar *process, command string) *exec.Cmd {
	program, args := sidecartest.ContainerArgs(`exec 2>&1; "$LOCKSIDECAR" release-on-exit && ` + command + ` || exit; sleep 600 & echo ready; wait`)
	cmd := exec.CommandContext(r.ctx, program, args...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "LOCKSIDECAR=" + r.binary, "LOCKSIDECAR_URL=http://" + sidecar.addr}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	output := must(cmd.StdoutPipe())
	check(sidecartest.Isolate(cmd).Start())

	if line, err := bufio.NewReader(output).ReadString('\n'); line != "ready\n" {
		check(fmt.Errorf("the container printed %q (%v), want ready", line, err))
	}
	return cmd
}
