package main

import (
	"strings"
	"syscall"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestExecDirectObeysGuardOfSidecars(t *testing.T) {
	t.Parallel()
	r := redistest.Start(t)
	startOnRedis(t, r, "REDIS_RESTART_GUARD=1h").awaitRefusal("k", "store_recovering")

	direct := commander{t: t, env: []string{"REDIS_ADDRS=" + r.Addr(), sidecartest.DefaultGuard}}
	direct.want(exitUnavailable, "exec --direct -n k -- true", "LOCKSIDECAR_REDIS_RESTART_GUARD=1h")

	r.Do("SET", "lock:#guard", "off") // the sidecar still sets the guard, and restores the marker
	verify.Eventually(t, "the marker is restored", func() bool {
		marker, _ := r.Get("lock:#guard")
		return marker != "off"
	})
	direct.want(exitUnavailable, "exec --direct -n k -- true", "LOCKSIDECAR_REDIS_RESTART_GUARD=1h")
}

func TestRedlockSidecarObeysGuardOfOthers(t *testing.T) {
	t.Parallel()
	servers := redistest.Config{}.StartMany(t, 3)
	servers[0].Do("SET", "lock:#guard", "0 3600000 0") // the other servers have lost their data
	p := startPod(t, redlockSettings(servers, sidecartest.DefaultGuard)...)

	p.Await("LOCKSIDECAR_REDIS_RESTART_GUARD=1h")
	p.awaitRefusal("k", "store_recovering")
	verify.Eventually(t, "/readyz has the warning", func() bool {
		return strings.Contains(p.await(503, "", "GET /readyz").Body, "LOCKSIDECAR_REDIS_RESTART_GUARD=1h")
	})
}

func TestReadingCommandsSetNoGuard(t *testing.T) {
	t.Parallel()
	for mode, count := range map[string]int{"single": 1, "redlock": 3} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			servers := redistest.Config{}.StartMany(t, count)
			// Without an append-only file, strict mode accepts a server only with the guard.
			c := commander{t: t, env: redlockSettings(servers, "REDIS_MODE="+mode, "REDIS_RESTART_GUARD=1h", "STRICT=true")}

			c.want(exitNotAcquired, "status --direct k")
			c.want(1, "status --direct k --succeeded-within 1h")
			c.want(0, "ls --direct --all")
			c.want(exitNotAcquired, "break k --yes")
			watch := c.start("watch", "--direct", "k")
			watch.Await("free")
			watch.Signal(syscall.SIGTERM)
			for _, server := range servers {
				verify.Equal(t, "keys of the guard", strings.Join(server.Keys("lock:#guard*"), " "), "")
			}

			// Once the guard is on, they report it, and do not ask for the setting that they have.
			startPod(t, c.env...).awaitRefusal("k", "store_recovering")
			status := c.want(exitNotAcquired, "status --direct k", "the restart guard")
			if got := status.Stderr.String(); strings.Contains(got, "longer value") {
				t.Errorf("stderr = %q, want no warning", got)
			}
		})
	}
}

// The sidecar cannot tell a new server from one that has lost its data.
func TestTextsOfTheRestartGuardNameItsCauses(t *testing.T) {
	t.Parallel()
	for mode, count := range map[string]int{"single": 1, "redlock": 3} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			servers := redistest.Config{}.StartMany(t, count)
			c := commander{t: t, env: redlockSettings(servers, "REDIS_MODE="+mode, "REDIS_RESTART_GUARD=1h")}
			p := startPod(t, c.env...)
			p.awaitRefusal("k", "store_recovering")

			for place, text := range map[string]string{
				"the 503":                p.await(503, "store_recovering", "POST /locks/k").Body,
				"/readyz":                p.await(503, "", "GET /readyz").Body,
				"the health check's log": p.Await("the store grants no locks"),
				"the request's log":      p.Await("store_recovering"),
				"status":                 c.want(exitNotAcquired, "status --direct k").Stdout.String(),
				"exec":                   c.want(exitUnavailable, "exec --direct -n k -- true").Stderr.String(),
			} {
				for _, want := range []string{"start", "data", "by itself"} {
					verify.Contains(t, place, text, want)
				}
			}

			for _, flags := range []string{"-n", "--wait 1s", "--id 1 -n"} {
				text := c.want(exitUnavailable, "exec --direct "+flags+" k -- true").Stderr.String()
				if strings.Count(text, "failed over") != 1 || !strings.Contains(text, "ends by itself in ") {
					t.Errorf("exec --direct %s printed %q, want the causes once, and the remaining time", flags, text)
				}
			}

			for line := range strings.Lines(p.await(503, "", "GET /readyz").Body) {
				if strings.Contains(line, "recovering") {
					verify.Contains(t, "a line of /readyz", line, "by itself")
				}
			}
		})
	}
}
