package compatibility

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/testutil/stores"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// The release is killed while it holds locks and the current sidecar replaces
// it, as when the image of a running pod is upgraded.
func TestStoredStateDirectory(t *testing.T) {
	forEachWriter(t, "0.1.0", oneOfEachFormat, func(t *testing.T, old *version, store *stores.Store) {
		const ttl = 6 * time.Second
		before := old.serveWithState(t, store)

		expired := before.acquire(t, "/locks/lost?renew=false&ttl=1s")
		before.stream(t, "GET", "/locks/lost", nil)
		before.must(t, http.StatusGone, "GET", "/locks/lost")

		grants := []response{
			before.acquire(t, "/locks/owned?ttl=1h&owner=w1&note=month+end"),
			before.acquire(t, "/locks/heartbeat?ttl=1m&renew=false"),
			before.acquire(t, "/locks/max-hold?ttl=1m&max_hold=1h"),
		}
		plain := before.acquire(t, "/locks/plain?ttl="+ttl.String())
		before.stream(t, "POST", "/locks/bound?bind=connection&ttl="+ttl.String(), func() {
			before.must(t, http.StatusOK, "GET", "/locks/bound")
			before.Kill()
		})
		after := current.serve(t, before.settings...)

		// Only a renewal sent after the original validity ended extends it this far.
		verify.Eventually(t, "the recovered lock is renewed", func() bool {
			got := after.must(t, http.StatusOK, "GET", "/locks/plain")
			return got.ValidUntilMS > plain.ValidUntilMS+ttl.Milliseconds()
		})

		other := latest.serve(t, store.Settings()...)
		for _, grant := range append(grants, plain) {
			wantRecovered(t, after, other, grant)
		}

		// The bound lock has lost its connection, so it must not be renewed.
		other.must(t, http.StatusCreated, "POST", "/locks/bound?wait=1m")

		got := after.must(t, http.StatusGone, "GET", "/locks/lost")
		if got.Cause != "expired" || got.FencingToken != expired.FencingToken {
			t.Errorf("GET /locks/lost = %s, want cause expired and fencing token %d", got.Body, expired.FencingToken)
		}
	})
}

func TestStoredStateOfSharedLockAndSemaphore(t *testing.T) {
	forEachWriter(t, "0.3.0", oneOfEachFormat, func(t *testing.T, old *version, store *stores.Store) {
		before := old.serveWithState(t, store)
		grants := []response{before.acquire(t, "/locks/shared?ttl=1m&shared=true")}
		if store.Kind.Semaphores {
			grants = append(grants, before.acquire(t, "/locks/semaphore?ttl=1m&limit=3"))
		}
		before.Kill()

		after := current.serve(t, before.settings...)
		other := latest.serve(t, store.Settings()...)
		for _, grant := range grants {
			wantRecovered(t, after, other, grant)
		}
	})
}

// A run that began under the release can record its success under the current sidecar.
func TestStoredStateOfRunAndEscapedKey(t *testing.T) {
	forEachWriter(t, "0.4.0", oneOfEachFormat, func(t *testing.T, old *version, store *stores.Store) {
		const run = "/locks/job?id=a%40b"
		before := old.serveWithState(t, store)
		running := before.acquire(t, run+"&ttl=1m")
		escaped := before.acquire(t, "/locks/two%20words?ttl=1m")
		before.Kill()

		after := current.serve(t, before.settings...)
		other := latest.serve(t, store.Settings()...)
		wantRecovered(t, after, other, escaped)
		after.must(t, http.StatusNoContent, "DELETE", fmt.Sprintf("%s&done=true&fencing_token=%d", run, running.FencingToken))
		verify.Equal(t, "code", other.must(t, http.StatusConflict, "POST", run).Code, "done")
	})
}

// The restart guard limits the validity of a lock with a longer TTL. The state directory has that
// validity in confirmed_until, beside the end of the TTL.
func TestStoredStateOfLongTTL(t *testing.T) {
	forEachWriter(t, "0.10.0", onlyRedis, func(t *testing.T, old *version, store *stores.Store) {
		const lock, period = "/locks/long", time.Minute
		before := serveWithGuard(t, old, store, "REDIS_RESTART_GUARD="+period.String(), "HOLDER=shop/pod", "STATE_DIR="+t.TempDir())
		grant := before.acquire(t, lock+"?ttl=1h")
		before.Kill()
		killed := clock.BootTime()
		time.Sleep(time.Second) // a validity that counted from the recovery would end this much later

		// While the store is unreachable, nothing can extend the recovered validity.
		for _, server := range store.Redis {
			server.Stop()
		}
		after := current.start(t, before.settings...)
		recovered := after.must(t, http.StatusOK, "GET", lock)
		if got, want := recovered.ValidUntil().Sub(killed), grant.ValidUntil().Sub(grant.SentAt); got > want {
			t.Errorf("the recovered lock is valid until %v after the crash, want at most %v", got, want)
		}

		for _, server := range store.Redis {
			server.Cont()
		}
		var confirmed response
		verify.Eventually(t, "the recovered lock is confirmed", func() bool {
			confirmed = after.must(t, http.StatusOK, "GET", lock)
			return confirmed.ValidUntilMS > recovered.ValidUntilMS
		})
		if got := confirmed.ValidFor(); got > period {
			t.Errorf("validity after a confirmation = %v, want at most %v", got, period)
		}
		wantRecovered(t, after, latest.serve(t, store.Settings()...), grant)
	})
}

// The store may have forgotten the lock and granted it again, although its TTL has not ended.
func TestStoredStateOfLongTTLWhoseValidityHasEnded(t *testing.T) {
	forEachWriter(t, "0.10.0", onlyRedis, func(t *testing.T, old *version, store *stores.Store) {
		const lock, period = "/locks/long", 6 * time.Second
		before := serveWithGuard(t, old, store, "REDIS_RESTART_GUARD="+period.String(), "HOLDER=shop/pod", "STATE_DIR="+t.TempDir())
		grant := before.acquire(t, lock+"?ttl=1h")
		before.Kill()
		time.Sleep(period)

		got := current.serve(t, before.settings...).must(t, http.StatusGone, "GET", lock)
		if got.Cause != "expired" || got.FencingToken != grant.FencingToken {
			t.Errorf("GET %s = %s, want cause expired and fencing token %d", lock, got.Body, grant.FencingToken)
		}
	})
}

func (v *version) serveWithState(t *testing.T, store *stores.Store) *sidecar {
	t.Helper()
	return v.serve(t, store.Settings("HOLDER=shop/pod", "STATE_DIR="+t.TempDir())...)
}

// wantRecovered checks that the holder has the grant with all its terms, and can release it.
func wantRecovered(t *testing.T, holder, other *sidecar, grant response) {
	t.Helper()
	lock := "/locks/" + url.PathEscape(grant.Key)

	var got response
	verify.Eventually(t, lock+" is held and not at risk", func() bool {
		got = holder.must(t, http.StatusOK, "GET", lock)
		return got.State == "held"
	})
	checkPreserved(t, jsonFacts(grant.Body), jsonFacts(got.Body))
	verify.Equal(t, "fencing token of "+lock, got.FencingToken, grant.FencingToken)

	other.must(t, http.StatusConflict, "POST", lock)
	holder.must(t, http.StatusNoContent, "DELETE", fmt.Sprintf("%s?fencing_token=%d", lock, grant.FencingToken))
	other.must(t, http.StatusCreated, "POST", lock+"?wait=3s")
}
