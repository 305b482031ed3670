package redlock_test

import (
	"log/slog"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/redis"
	"github.com/locksidecar/locksidecar/internal/store/redlock"
	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/storetest"
)

func startRedis(t testing.TB) []*redistest.Server {
	return []*redistest.Server{redistest.Start(t), redistest.Start(t), redistest.Start(t)}
}

// openNode returns one server's store, whose key prefix is the name of the test.
func openNode(t testing.TB, server *redistest.Server, guard time.Duration) store.Store {
	node := redis.New(redis.Config{
		Addrs:        []string{server.Addr()},
		KeyPrefix:    t.Name(),
		RestartGuard: guard,
		StoreTimeout: 10 * time.Second,
		Log:          slog.New(slog.DiscardHandler),
	})
	t.Cleanup(node.Close)
	return node
}

// openOnRedis returns a store whose key prefix is the name of the test.
func openOnRedis(t testing.TB, servers []*redistest.Server) *redlock.Store {
	config := redlock.Config{Holder: storetest.Pod}
	for _, server := range servers {
		config.Nodes = append(config.Nodes, openNode(t, server, 0))
	}

	backend := redlock.New(config)
	t.Cleanup(backend.Close)
	return backend
}

func TestSharedConformanceOnRedis(t *testing.T) {
	servers := startRedis(t)
	storetest.SharedConformance(t, func(t *testing.T, processes int) storetest.Fixture {
		fixture := storetest.Fixture{NoSemaphores: true, ReleaseLag: 5 * time.Second}
		for range processes {
			fixture.Stores = append(fixture.Stores, openOnRedis(t, servers))
		}

		fixture.Put = func(key store.Key, value string, ttl time.Duration) {
			args := []any{"SET", t.Name() + string(key), value}
			if ttl > 0 {
				args = append(args, "PX", ttl.Milliseconds())
			}
			for _, server := range servers {
				server.Do(args...)
			}
		}
		return fixture
	})
}
