package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/locker"
	"github.com/locksidecar/locksidecar/internal/store"
)

func decodeProblem(t *testing.T, w *httptest.ResponseRecorder) (p problem) {
	t.Helper()
	if err := json.Unmarshal(w.Body.Bytes(), &p); err != nil {
		t.Fatalf("cannot decode the problem %s: %v", w.Body, err)
	}
	return p
}

func TestErrorResponses(t *testing.T) {
	const driverError = "dial tcp 10.0.0.7:6379: WRONGPASS hunter2"
	storeFailure := func(reason store.Reason) error {
		return &store.Error{Reason: reason, Err: errors.New(driverError)}
	}
	held := store.LockInfo{State: store.LockHeld, ExpiresIn: 1500 * ms, QueueLength: 1}
	for _, test := range []struct {
		err    error
		status int
		code   string
		fields string // the JSON after the code
	}{
		{&locker.HeldError{HeldHere: true, TimedOut: true, LockInfo: held}, 409, "wait_timeout",
			`,"state":"held","holder":null,"expires_in_ms":1500,"queue_length":1,"held_here":true`},
		{&locker.HeldError{LockInfo: held}, 409, "held", `,"state":"held","holder":null,"expires_in_ms":1500,"queue_length":1,"held_here":false`},
		{&locker.MismatchError{Parameter: "ttl"}, 409, "parameter_mismatch", `,"parameter":"ttl"`},
		{locker.ErrOwnerBusy, 409, "owner_busy", ""},
		{locker.ErrOwnerMismatch, 409, "owner_mismatch", ""},
		{&locker.LostError{Fence: 7, Cause: locker.CauseGone, LostAt: noon}, 410, "lost", `,"fencing_token":7,"cause":"gone","lost_at":"2026-01-02T12:00:00.000Z"`},
		{fmt.Errorf("k: %w", store.ErrKeyConflict), 422, "key_conflict", ""},
		{locker.ErrTooManyLocks, 429, "too_many_locks", ""},
		{locker.ErrTooManyWaiters, 429, "too_many_waiters", ""},
		{locker.ErrShuttingDown, 503, "shutting_down", ""},
		{locker.ErrDraining, 503, "draining", ""},
		{locker.ErrNotRecorded, 503, "not_recorded", ""},
		{locker.ErrAcquireUnresolved, 503, "acquire_unresolved", ""},
		{locker.ErrExtendUnconfirmed, 503, "extend_unconfirmed", ""},
		{&locker.UnconfirmedError{FreeWithin: 1500*time.Millisecond + 1}, 503, "release_unconfirmed", `,"free_within_ms":1501`},
		{storeFailure(store.ReasonUnavailable), 503, "store_unavailable", ""},
		{storeFailure(store.ReasonTimeout), 503, "store_unavailable", ""},
		{storeFailure(store.ReasonBroken), 503, "store_unavailable", ""},
		{storeFailure(store.ReasonBusy), 503, "store_busy", ""},
		{storeFailure(store.ReasonWriteRefused), 503, "store_write_refused", ""},
		{storeFailure(store.ReasonAuthFailed), 503, "store_auth_failed", ""},
		{storeFailure(store.ReasonRecovering), 503, "store_recovering", ""},
		{storeFailure(store.ReasonNoQuorum), 503, "no_quorum", ""},
		{storeFailure(store.ReasonNotReplicated), 503, "not_replicated", ""},
		{storeFailure(store.ReasonFailed), 503, "store_error", ""},
		{errors.New(driverError), 500, "internal_error", ""},
	} {
		var log strings.Builder
		cfg := testConfig(nil)
		cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
		w := httptest.NewRecorder()
		newHandler(cfg).writeProblem(w, newRequest("POST /locks/k"), test.err)

		p := decodeProblem(t, w)
		if w.Code != test.status || p.Status != test.status || p.Title == "" || p.Type != problemTypeURL+test.code {
			t.Errorf("response to %q = %d %+v, want %d with a title and the type of %s", test.err, w.Code, p, test.status, test.code)
		}
		body := w.Body.String()
		if want := `"code":"` + test.code + `"` + test.fields + "}\n"; !strings.HasSuffix(body, want) {
			t.Errorf("body = %s, want suffix %s", body, want)
		}

		var retryAfter string
		if test.status == 429 || test.status == 503 {
			retryAfter = "1"
		}
		wantHeader(t, w.Header(), "Retry-After", retryAfter)
		wantHeader(t, w.Header(), "Content-Type", "application/problem+json")

		if strings.Contains(body, "hunter2") {
			t.Errorf("body = %s, want it without the driver's error", body)
		}
		logged := strings.Contains(log.String(), "hunter2")
		if want := strings.Contains(test.err.Error(), driverError); logged != want {
			t.Errorf("%s: driver's error is logged = %v, want %v", test.code, logged, want)
		}
	}
}

func TestPanicReturns500(t *testing.T) {
	h := newHandler(testConfig(nil)) // calling the nil Locks panics
	expect(t, h, "GET /locks/k", 500, `"code":"internal_error"`)
}
