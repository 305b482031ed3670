package redis

import (
	"context"
	"time"

	goredis "github.com/redis/go-redis/v9"
)

// A warning advises a setting only after a probe has tried what the setting needs. On a server
// that lacks it, the setting would stop all locks.

var guardProbeSource = "-- guard_probe:\n" + readLua("guard_probe")

// addGuardProbe adds a command whose reply is "ok" if the server supports the restart guard.
// It returns nil if the guard is already set, or cannot be.
func (s *Store) addGuardProbe(ctx context.Context, pipe goredis.Pipeliner) *goredis.Cmd {
	if !s.config.lacksGuard() {
		return nil
	}

	marker := s.config.KeyPrefix + guardMarker
	return pipe.Eval(ctx, guardProbeSource, []string{s.config.KeyPrefix + string(pingKey), marker, marker + ":of"})
}

// deniesWait reports whether the server is known to reject WAIT. It asks only until it has a
// response, because each denial is an entry in the server's ACL log.
func (s *server) deniesWait(ctx context.Context) bool {
	if denied := s.waitDenied.Load(); denied != nil {
		return *denied
	}

	result := make(chan bool, 1)
	go func() {
		err := s.client.Do(s.ctx, "wait", 0, 1).Err()
		denied := isDenied(err)
		if err == nil || denied {
			s.waitDenied.Store(&denied)
		}
		result <- denied
	}()

	// This second round trip must not make the report of a distant server time out.
	limit := s.config.StoreTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = time.Until(deadline) / 2
	}
	select {
	case denied := <-result:
		return denied
	case <-time.After(limit):
		return false
	}
}
