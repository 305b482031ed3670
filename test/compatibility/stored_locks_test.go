package compatibility

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/stores"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestStoredLocks(t *testing.T) {
	forEachWriter(t, "0.1.0", everyStore, func(t *testing.T, old *version, store *stores.Store) {
		testStoredKeys(t, old, store, plainKeys)
	})
}

func TestStoredLocksWithEscapedKeys(t *testing.T) {
	forEachWriter(t, "0.4.0", everyStore, func(t *testing.T, old *version, store *stores.Store) {
		testStoredKeys(t, old, store, escapedKeys)
	})
}

// testStoredKeys locks the same keys under each prefix, so the prefixes must not share locks.
func testStoredKeys(t *testing.T, old *version, store *stores.Store, keys []string) {
	for _, settings := range withEachPrefix(store) {
		writer := old.serve(t, settings...)
		for _, key := range keys {
			writer.acquire(t, "/locks/"+url.PathEscape(key)+"?ttl=10m&note=month+end")
		}
		writer.Kill()

		reader := current.serve(t, settings...)
		listed := reader.must(t, http.StatusOK, "GET", "/locks?all=true").Keys()
		for _, key := range keys {
			wantHeldBy(t, reader, "/locks/"+url.PathEscape(key), writer.pod, "month end")
			if !slices.Contains(listed, key) {
				t.Errorf("GET /locks?all=true lists %q, want it to include %q", listed, key)
			}
		}
	}
}

// The fencing token must rise however the release's grant has ended.
func TestStoredGrantsEnd(t *testing.T) {
	forEachWriter(t, "0.1.0", oneOfEachFormat, func(t *testing.T, old *version, store *stores.Store) {
		writer := old.serve(t, store.Settings()...)
		released := writer.acquire(t, "/locks/released")
		writer.release("/locks/released")
		held := writer.acquire(t, "/locks/held?ttl=10m&renew=false")
		broken := writer.acquire(t, "/locks/broken?ttl=10m")
		verify.Eventually(t, old.name+" breaks the lock", func() bool {
			code, _ := old.run(t, writer.settings, "break", "broken", "--yes")
			return code == 0 // see acquire for the retry
		})
		expiring := writer.acquire(t, "/locks/expiring?ttl=5s")
		writer.Kill()
		wantOptionalField(t, old, store, "renewals")

		reader := current.serve(t, store.Settings()...)
		wantGrantAfter(t, reader.must(t, http.StatusCreated, "POST", "/locks/expiring?wait=1m"), expiring)
		wantHigherToken(t, reader.must(t, http.StatusCreated, "POST", "/locks/released"), released)

		current.mustRun(t, reader.settings, "break", "held", "--yes")
		for _, grant := range []response{held, broken} {
			lock := "/locks/" + grant.Key
			verify.Equal(t, "state of "+lock, reader.must(t, http.StatusConflict, "POST", lock).State, "broken")
			current.mustRun(t, reader.settings, "break", grant.Key, "--yes", "--dead")
			wantHigherToken(t, reader.must(t, http.StatusCreated, "POST", lock+"?wait=20s"), grant)
		}
	})
}

func TestStoredMinimumHolds(t *testing.T) {
	forEachWriter(t, "0.1.0", oneOfEachFormat, func(t *testing.T, old *version, store *stores.Store) {
		writer := old.serve(t, store.Settings()...)
		writer.acquire(t, "/locks/long?min_hold=10m")
		writer.release("/locks/long")
		short := writer.acquire(t, "/locks/short?min_hold=3s")
		writer.release("/locks/short")
		writer.terminate()

		reader := current.serve(t, store.Settings()...)
		wantHigherToken(t, reader.must(t, http.StatusCreated, "POST", "/locks/short?wait=1m"), short)
		wantBreakToEndMinimumHold(t, reader, "long", writer.pod)
	})
}

// The flags --every and --once have left minimum holds, which break must be able to end.
func TestStoredHoldsOfRemovedFlags(t *testing.T) {
	forEachWriterUntil(t, "0.3.0", "0.10.0", oneOfEachFormat, func(t *testing.T, old *version, store *stores.Store) {
		writer := old.serve(t, store.Settings()...)
		old.mustRun(t, writer.client(), "exec", "--every=1h", "every", "--", "true")
		old.mustRun(t, writer.client(), "exec", "--once=1h", "once", "--", "true")

		// This flag reserves the key for its whole duration before the command starts.
		job := sidecartest.Launch(t, sidecartest.Command(t, old.binary, writer.client(),
			"exec", "--once=1h", "killed", "--", "sh", "-c", "echo started; exec sleep 600"))
		job.Await("started")
		writer.Kill()
		job.WaitExit()

		reader := current.serve(t, store.Settings()...)
		wantBreakToEndMinimumHold(t, reader, "every", writer.pod)
		wantBreakToEndMinimumHold(t, reader, "once", writer.pod)

		verify.Equal(t, "holder of the killed run", reader.must(t, http.StatusConflict, "POST", "/locks/killed").Holder.Pod, writer.pod)
		current.mustRun(t, reader.settings, "break", "killed", "--yes", "--dead")
		current.mustRun(t, reader.client(), "exec", "--wait=20s", "killed", "--", "true")
	})
}

func wantBreakToEndMinimumHold(t *testing.T, reader *sidecar, key, writer string) {
	t.Helper()
	got := reader.must(t, http.StatusConflict, "POST", "/locks/"+key)
	if got.State != "min_hold" || got.Holder.Pod != writer || got.ExpiresInMS <= 0 {
		t.Errorf("POST for %s = %s, want state min_hold, pod %s and a positive expires_in_ms", key, got.Body, writer)
	}

	current.mustRun(t, reader.settings, "break", key, "--yes")
	current.mustRun(t, reader.client(), "exec", "--wait=20s", key, "--", "true")
}

func TestStoredSharedLock(t *testing.T) {
	forEachWriter(t, "0.3.0", oneOfEachFormat, func(t *testing.T, old *version, store *stores.Store) {
		reader := testStoredHolders(t, old, store, "shared=true")
		reader.must(t, http.StatusCreated, "POST", "/locks/k?shared=true")
	})
}

func TestStoredSemaphore(t *testing.T) {
	forEachWriter(t, "0.3.0", withSemaphores, func(t *testing.T, old *version, store *stores.Store) {
		reader := testStoredHolders(t, old, store, "limit=3")

		// The limit of the stored holder applies.
		reader.must(t, http.StatusCreated, "POST", "/locks/k?limit=5&owner=d")
		reader.must(t, http.StatusConflict, "POST", "/locks/k?limit=5&owner=e")
	})
}

// testStoredHolders lets the release store two holders of the key k. It then adds a third, and
// breaks the first.
func testStoredHolders(t *testing.T, old *version, store *stores.Store, query string) (reader *sidecar) {
	target := "/locks/k?ttl=10m&" + query
	writer := old.serve(t, store.Settings()...)
	first := writer.acquire(t, target+"&owner=a&note=a")
	second := writer.acquire(t, target+"&owner=b&note=b")
	want := writer.must(t, http.StatusOK, "GET", "/holders/k").Holders
	verify.Equal(t, "number of holders in "+old.name, len(want), 2)
	writer.Kill()

	reader = current.serve(t, store.Settings()...)
	if got := reader.must(t, http.StatusOK, "GET", "/holders/k"); !slices.Equal(got.Holders, want) {
		t.Errorf("holders = %s, want %+v", got.Body, want)
	}
	reader.must(t, http.StatusConflict, "POST", "/locks/k")
	wantHigherToken(t, reader.must(t, http.StatusCreated, "POST", target+"&owner=c"), second)

	current.mustRun(t, reader.settings, "break", "k", "--yes", "--dead", "--fencing-token", fmt.Sprint(first.FencingToken))
	if got := reader.must(t, http.StatusOK, "GET", "/holders/k"); len(got.Holders) != 2 || got.Holders[0] != want[1] {
		t.Errorf("holders after break = %s, want %+v and the new one", got.Body, want[1])
	}
	return reader
}

// A store that keeps records lists four waiters of a sidecar, and counts the others. The quick
// handover sets the field busy.
func TestStoredQueueDoesNotBlock(t *testing.T) {
	forEachWriter(t, "0.1.0", oneOfEachFormat, func(t *testing.T, old *version, store *stores.Store) {
		const lock, waiters = "/locks/k", 7
		holder := old.serve(t, store.Settings()...)
		waiting := old.serve(t, store.Settings()...)
		holder.acquire(t, lock+"?ttl=1m")

		grants := make(chan response, waiters)
		for i := range waiters {
			go func() { grants <- waiting.Call("POST", fmt.Sprintf("%s?wait=5m&ttl=6s&owner=w%d", lock, i)) }()
		}
		verify.Eventually(t, "the requests wait", func() bool {
			listed := waiting.Call("GET", "/locks").Locks
			return len(listed) == waiters && !slices.ContainsFunc(listed, func(l sidecartest.ListedLock) bool { return l.State != "waiting" })
		})
		observer := old.serve(t, store.Settings()...) // has no clients, so it reads the store
		verify.Eventually(t, "the store has a queue", func() bool { return observer.Call("POST", lock).QueueLength > 0 })
		observer.Kill()

		holder.release(lock)
		waiting.release(fmt.Sprintf("%s?fencing_token=%d", lock, (<-grants).FencingToken))
		last := <-grants
		verify.Equal(t, "status of the second waiter", last.Status, http.StatusCreated)
		waiting.Kill()
		holder.Kill()
		wantOptionalField(t, old, store, "busy")

		reader := current.serve(t, store.Settings()...)
		wantGrantAfter(t, reader.must(t, http.StatusCreated, "POST", lock+"?wait=2m"), last)
		reader.must(t, http.StatusNoContent, "DELETE", lock)
		reader.must(t, http.StatusCreated, "POST", lock+"?wait=1m")
	})
}

// wantOptionalField checks that the release has stored a field of the record that 0.6.0 added.
// It looks only at Leases, where the record is easiest to read.
func wantOptionalField(t *testing.T, old *version, store *stores.Store, field string) {
	t.Helper()
	if store.APIServer == nil || !slices.Contains(releasesFrom("0.6.0"), old) {
		return
	}

	var list struct {
		Items []struct {
			Metadata struct{ Annotations map[string]string }
		}
	}
	store.APIServer.Must(t, "GET", store.Namespace.Leases(), nil, &list)
	verify.Contains(t, "annotations of the Leases", fmt.Sprint(list.Items), `"`+field+`":`)
}

// A sidecar that took the marker for invalid would replace it, and start the period again.
func TestStoredRestartGuard(t *testing.T) {
	forEachWriter(t, "0.1.0", stores.Only("the marker is Redis's", stores.Single), func(t *testing.T, old *version, store *stores.Store) {
		settings := store.Settings("REDIS_RESTART_GUARD=1h")
		redis := store.Redis[0]
		writer := old.start(t, settings...)
		awaitGuardMarker(t, redis, "3600000")
		writer.Kill()
		redis.AgeGuard(2 * time.Hour)

		current.serve(t, settings...).must(t, http.StatusCreated, "POST", "/locks/k")
	})
}
