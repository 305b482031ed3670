package compatibility

import (
	"net/http"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/stores"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

var withIndex = stores.Only("it has no index of held locks", stores.Single, stores.Sentinel, stores.Redlock)

// evictLock lets the servers evict a lock that they all have, and every other key with a TTL.
func evictLock(t *testing.T, store *stores.Store, key string) {
	t.Helper()
	for _, server := range masters(store) {
		verify.Eventually(t, "the server has the lock", func() bool { return len(server.Keys("lock:"+key)) == 1 })
	}
	for _, server := range masters(store) {
		evictOneKey(t, server)
		verify.Equal(t, "copies of the lock", len(server.Keys("lock:"+key)), 0)
	}
}

func wantPaused(t *testing.T, s *sidecar, target string) {
	t.Helper()
	verify.Equal(t, s.name+": code of POST "+target, s.Call("POST", target).Code, "store_recovering")
}

func TestEvictedLockIsPausedBesideTheOtherVersion(t *testing.T) {
	inBothOrders(t, withIndex, func(t *testing.T, first, second *version, store *stores.Store) {
		rival := serveWithGuard(t, first, store, longGuardSetting)
		holder := second.serve(t, store.Settings(longGuardSetting)...)
		holder.acquire(t, "/locks/k?ttl=1h")

		evictLock(t, store, "k")
		wantPaused(t, rival, "/locks/k")
	})
}

// That is an upgrade, or a rollback.
func TestEvictedLockIsPausedAfterAChangeOfVersion(t *testing.T) {
	inBothOrders(t, withIndex, func(t *testing.T, first, second *version, store *stores.Store) {
		holder := serveWithGuard(t, first, store, longGuardSetting)
		holder.acquire(t, "/locks/k?ttl=1m")
		holder.Kill()
		evictLock(t, store, "k")

		next := second.start(t, store.Settings(longGuardSetting)...)
		verify.Eventually(t, "the sidecar reaches its store", func() bool { return next.Call("POST", "/locks/k").Code != "store_unavailable" })
		wantPaused(t, next, "/locks/k")
		ageGuard(store, longGuard+time.Minute)
		next.acquire(t, "/locks/k")
	})
}

func TestFullCacheGrantsLocksOnceTheReleaseIsGone(t *testing.T) {
	forEachStore(t, withIndex, func(t *testing.T, store *stores.Store) {
		released := serveWithGuard(t, latest, store, longGuardSetting)
		upgraded := current.serve(t, store.Settings(longGuardSetting)...)
		upgraded.acquire(t, "/locks/before")
		evictLock(t, store, "before")
		verify.Contains(t, "the refusal beside the release", upgraded.Call("POST", "/locks/free").Body, "version 0.10")

		released.Kill()
		wantPaused(t, upgraded, "/locks/free") // reads the release's last trace
		ageGuard(store, longGuard+time.Minute)
		upgraded.acquire(t, "/locks/after")
		evictLock(t, store, "after")
		wantPaused(t, current.serve(t, store.Settings(longGuardSetting)...), "/locks/after")
		upgraded.must(t, http.StatusCreated, "POST", "/locks/free")
	})
}

// The release leaves the entry in the index.
func TestSharedLockThatTheReleaseEndsIsFree(t *testing.T) {
	forEachStore(t, withIndex, func(t *testing.T, store *stores.Store) {
		upgraded := serveWithGuard(t, current, store, longGuardSetting)
		released := latest.serve(t, store.Settings(longGuardSetting)...)
		for _, s := range []*sidecar{upgraded, released} {
			s.acquire(t, "/locks/k?shared=true")
		}
		upgraded.release("/locks/k")
		released.release("/locks/k")
		upgraded.must(t, http.StatusCreated, "POST", "/locks/k?wait=3s")
	})
}
