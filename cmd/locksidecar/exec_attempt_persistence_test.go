package main

import (
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/faultproxy"
	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

const attemptLine = "--at-most-once --id 1 k -- echo it_has_run"

// wantAttemptRefused checks that the command does not start, and that the error names both remedies.
func wantAttemptRefused(t *testing.T, c commander) {
	t.Helper()
	p := c.want(exitUnavailable, attemptLine, "append-only file", "persistence to LOCKSIDECAR_ACCEPTED_CHECKS")
	verify.Equal(t, "the command's output", p.Stdout.String(), "")
}

func TestAtMostOnceNeedsAnAppendOnlyFile(t *testing.T) {
	t.Parallel()
	withAndWithoutSidecar(t, func(t *testing.T, execFor func(string) commander) {
		r := redistest.Start(t)
		c := execFor(r.Addr())
		wantAttemptRefused(t, c)

		// The refused start has left neither a record nor a lock.
		c.want(0, "-n --id 1 k -- echo it_has_run", "it_has_run")
		wantSkip(t, c.want(0, attemptLine))

		r.Do("CONFIG", "SET", "appendonly", "yes")
		c.want(0, "--at-most-once --id 2 k -- echo it_has_run", "it_has_run")
	})
}

func TestAtMostOnceChecksEveryKindOfRedis(t *testing.T) {
	t.Parallel()
	durable := redistest.Config{Directives: []string{"appendonly yes"}}

	// In each kind, only one server lacks the append-only file.
	for name, start := range map[string]func(*testing.T) (env []string, lossy *redistest.Server){
		"Sentinel": func(t *testing.T) ([]string, *redistest.Server) {
			s := redistest.SentinelConfig{Config: durable}.StartSentinel(t)
			return []string{"REDIS_MODE=sentinel", "REDIS_MIN_REPLICAS=1", "SENTINEL_MASTER=mymaster", "REDIS_ADDRS=" + strings.Join(s.Addrs(), ",")}, s.Master()
		},
		"Cluster": func(t *testing.T) ([]string, *redistest.Server) {
			c := redistest.ClusterConfig{Config: durable, Replicas: -1}.StartCluster(t)
			return []string{"REDIS_MODE=cluster", "REDIS_ADDRS=" + strings.Join(c.Addrs(), ",")}, c.Nodes[0]
		},
		"Redlock": func(t *testing.T) ([]string, *redistest.Server) {
			m := durable.StartMany(t, 3)
			return []string{"REDIS_MODE=redlock", "REDIS_ADDRS=" + m[0].Addr() + "," + m[1].Addr() + "," + m[2].Addr()}, m[2]
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env, lossy := start(t)
			c := commander{t, env, []string{"exec", "--direct"}}
			c.want(0, "--at-most-once --id 0 k -- echo it_has_run", "it_has_run")

			lossy.Do("CONFIG", "SET", "appendonly", "no")
			wantAttemptRefused(t, c)

			c.env = append(c.env, "ACCEPTED_CHECKS=persistence")
			c.want(0, attemptLine, "it_has_run")
		})
	}
}

func TestAtMostOnceRefusesARedisThatEvictsOrFailsOver(t *testing.T) {
	t.Parallel()
	durable := redistest.Config{Directives: []string{"appendonly yes"}}
	for check, start := range map[string]func(*testing.T) *redistest.Server{
		"eviction": func(t *testing.T) *redistest.Server {
			return redistest.Start(t, "appendonly yes", "maxmemory-policy volatile-lru")
		},
		"replicas": func(t *testing.T) *redistest.Server { return durable.StartReplicated(t, 1).Servers[0] },
	} {
		t.Run(check, func(t *testing.T) {
			t.Parallel()
			c := commander{t, []string{"REDIS_ADDRS=" + start(t).Addr()}, []string{"exec", "--direct"}}
			p := c.want(exitUnavailable, attemptLine, check+" to LOCKSIDECAR_ACCEPTED_CHECKS")
			verify.Equal(t, "the command's output", p.Stdout.String(), "")

			c.env = append(c.env, "ACCEPTED_CHECKS="+check)
			c.want(0, attemptLine, "it_has_run")
		})
	}
}

func TestAtMostOnceDoesNotStartBeforeRedisIsChecked(t *testing.T) {
	t.Parallel()
	r := redistest.Start(t)
	proxy := faultproxy.Start(t, r.Addr())
	proxy.SetRule(func(c faultproxy.Command) faultproxy.Action {
		return faultproxy.Action{Reset: c.Mentions("min-replicas-to-write")} // only the configuration check reads it
	})

	c, _ := throughSidecar(t, proxy.Addr())
	p := c.want(exitUnavailable, "-n "+attemptLine, "the store is unavailable")
	verify.Equal(t, "the command's output", p.Stdout.String(), "")
	c.want(0, "-n --id 1 k -- echo it_has_run", "it_has_run")
}
