package main

import (
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestDirectWarnsThatRedisCanEvictRecords(t *testing.T) {
	t.Parallel()
	r := redistest.Config{Directives: []string{"maxmemory-policy volatile-lru"}}.Start(t)
	c := withoutSidecar(t, r.Addr())

	for _, line := range []string{"--id 1 k -- true", "--verbose --id 2 k -- true"} {
		output := c.want(0, line).Stderr.String()
		verify.Equal(t, "warnings of "+line, strings.Count(output, "volatile-lru"), 1)
	}
	wantSilence(t, c.want(0, "--quiet --id 3 k -- true"))
	wantSilence(t, c.want(0, "k -- true"))
}

func TestSidecarWarnsThatRedisCanForgetRecords(t *testing.T) {
	t.Parallel()
	const warning = "redis.md#a-server-that-is-already-in-use"
	c, p := throughSidecar(t, redistest.Start(t).Addr(), "STRICT=true", "REDIS_RESTART_GUARD=3s", "DEFAULT_TTL=3s")

	c.want(0, "user@example.com -- true")
	if log := p.Stdout.String() + p.Stderr.String(); strings.Contains(log, warning) {
		t.Errorf("log before the first ID = %s, want no warning", log)
	}

	c.want(0, "--id 1 k -- true")
	p.Await(warning)
}
