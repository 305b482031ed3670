package compatibility

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/stores"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

var onlyRedis = stores.Only("the keys are Redis's, and Sentinel has those of a single server", stores.Single, stores.Cluster, stores.Redlock)

const (
	// A pause of this length that began again would outlast the test.
	longGuard        = time.Hour
	longGuardSetting = "REDIS_RESTART_GUARD=1h"

	// pauseLeft is what remains of a running pause when the version changes.
	pauseLeft = 8 * time.Second
)

func TestStoredRunningPauseOnRedis(t *testing.T) {
	forEachWriter(t, "0.10.0", onlyRedis, func(t *testing.T, old *version, store *stores.Store) {
		lost := storePause(t, old, store, flush)
		ageGuard(store, longGuard-pauseLeft)

		wantPauseToEnd(t, current.start(t, store.Settings(longGuardSetting)...), lost, pauseLeft)
	})
}

func TestStoredFinishedPauseOnRedis(t *testing.T) {
	forEachWriter(t, "0.10.0", onlyRedis, func(t *testing.T, old *version, store *stores.Store) {
		storePause(t, old, store, flush)
		ageGuard(store, longGuard)

		wantNoPause(t, current.start(t, store.Settings(longGuardSetting)...))
	})
}

// Only #guard:state has the time of an eviction. A sidecar that could not read it would take the
// server's count for a new eviction.
func TestStoredRecentEviction(t *testing.T) {
	forEachWriter(t, "0.10.0", onlyRedis, func(t *testing.T, old *version, store *stores.Store) {
		evicted := storePause(t, old, store, evictOneKey)
		ageGuard(store, longGuard-pauseLeft)

		wantPauseToEnd(t, current.start(t, store.Settings(longGuardSetting)...), evicted, pauseLeft)
	})
}

func TestStoredOldEviction(t *testing.T) {
	forEachWriter(t, "0.10.0", onlyRedis, func(t *testing.T, old *version, store *stores.Store) {
		storePause(t, old, store, evictOneKey)
		ageGuard(store, longGuard)

		wantNoPause(t, current.start(t, store.Settings(longGuardSetting)...))
	})
}

// The default restart guard counts from the server's start, and one that is set counts from the
// first contact. Only #guard:state has the time of that contact.
func TestStoredFirstContact(t *testing.T) {
	forEachWriter(t, "0.10.0", onlyRedis, func(t *testing.T, old *version, store *stores.Store) {
		time.Sleep(pauseLeft) // a pause that counted from the server's start would be this much shorter
		contact := clock.BootTime()
		writer := old.start(t, store.Settings(sidecartest.DefaultGuard)...)
		awaitPause(t, writer)
		writer.Kill()
		ageGuard(store, longGuard-pauseLeft)

		wantPauseToEnd(t, current.start(t, store.Settings(longGuardSetting)...), contact, pauseLeft)
	})
}

// storePause lets a release that grants locks notice a loss on each server, and stops it. It
// returns a time just before the loss.
func storePause(t *testing.T, old *version, store *stores.Store, lose func(*testing.T, *redistest.Server)) clock.Instant {
	t.Helper()
	writer := serveWithGuard(t, old, store, longGuardSetting)
	before := clock.BootTime()
	for _, server := range masters(store) {
		lose(t, server)
	}
	awaitPause(t, writer)
	writer.Kill()
	return before
}

// serveWithGuard starts a sidecar with a restart guard of at most longGuard, and ends its first pause.
func serveWithGuard(t *testing.T, v *version, store *stores.Store, settings ...string) *sidecar {
	t.Helper()
	s := v.start(t, store.Settings(settings...)...)
	verify.Eventually(t, "each server has the restart guard's keys", func() bool {
		for _, server := range masters(store) {
			if len(server.Keys("*#guard*")) == 0 {
				return false
			}
		}
		return true
	})
	ageGuard(store, 2*longGuard)
	s.AwaitReady()
	return s
}

// masters omits the replica of a Sentinel store.
func masters(store *stores.Store) []*redistest.Server {
	if store.Kind == stores.Sentinel {
		return store.Redis[:1]
	}
	return store.Redis
}

func ageGuard(store *stores.Store, d time.Duration) {
	for _, server := range masters(store) {
		server.AgeGuard(d)
	}
}

func flush(_ *testing.T, server *redistest.Server) { server.Do("FLUSHALL") }

func evictOneKey(t *testing.T, server *redistest.Server) {
	t.Helper()
	i := 0
	verify.Eventually(t, "the server accepts a key", func() bool {
		i++ // a master of a cluster refuses the keys of the others
		_, err := server.Try("SET", fmt.Sprint("cache", i), "", "EX", 600)
		return err == nil
	})

	server.Do("CONFIG", "SET", "maxmemory-policy", "volatile-lru")
	server.Do("CONFIG", "SET", "maxmemory", 1)
	verify.Eventually(t, "the key is evicted", func() bool { return len(server.Keys("cache*")) == 0 })
	server.Do("CONFIG", "SET", "maxmemory", 0)
}

// pausedLock is the lock that the tests of a pause request. On Cluster, each master has its own pause.
const pausedLock = "/locks/paused"

func awaitPause(t *testing.T, s *sidecar) {
	t.Helper()
	verify.Eventually(t, s.name+" pauses new locks", func() bool { return s.Call("POST", pausedLock).Code == "store_recovering" })
}

// wantPauseToEnd checks that the sidecar grants a lock within a minute, but not before start+length.
func wantPauseToEnd(t *testing.T, s *sidecar, start clock.Instant, length time.Duration) {
	t.Helper()
	var grant response
	verify.Eventually(t, s.name+" ends the pause", func() bool {
		grant = s.Call("POST", pausedLock)
		return grant.Status == http.StatusCreated
	})
	if paused := grant.ReceivedAt.Sub(start); paused < length {
		t.Errorf("%s granted a lock after %v, want a pause of at least %v", s.name, paused, length)
	}
}

// wantNoPause checks that the sidecar grants a lock as soon as it reaches its store.
func wantNoPause(t *testing.T, s *sidecar) {
	t.Helper()
	var got response
	verify.Eventually(t, s.name+" reaches its store", func() bool {
		got = s.Call("POST", pausedLock)
		return got.Code != "store_unavailable"
	})
	if got.Status != http.StatusCreated {
		t.Errorf("%s: POST %s = %s, want 201", s.name, pausedLock, got)
	}
}
