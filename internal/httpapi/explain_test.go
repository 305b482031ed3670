package httpapi

import (
	"context"
	"errors"
	"io"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/locker"
	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestViewsNameTheHoldersProcess(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, local, remote *handler) {
		const pid = `"pid":4711`
		openStream(t, remote, "POST /locks/k?bind=connection&owner=py-4711-0123456789abcdef")

		expect(t, local, "GET /locks/k", 404, pid)
		expect(t, local, "POST /locks/k", 409, pid)
		expect(t, local, "POST /locks/k?wait=1s", 409, pid)
		expect(t, local, "GET /locks?all=true", 200, pid)
		expect(t, local, "GET /holders/k", 200, pid)
		expect(t, remote, "POST /locks/k", 409, pid)
		expect(t, remote, "GET /locks/k?owner=other", 409, pid)

		openStream(t, remote, "POST /locks/other?bind=connection&owner=node-1-worker")
		expect(t, local, "GET /locks/other", 404, `"note":""}`)
	})
}

func TestProblemsSayWhyAKeyIsUnavailable(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, local, remote *handler) {
		expect(t, remote, "POST /locks/reserved?min_hold=1m", 201, "")
		expect(t, remote, "DELETE /locks/reserved", 204, "")
		expect(t, remote, "POST /locks/job?id=1", 201, "")
		expect(t, remote, "DELETE /locks/job?id=1&done=true", 204, "")
		expect(t, remote, "POST /locks/pool?limit=2", 201, "")
		expect(t, remote, "POST /locks/pool?limit=2", 201, "")

		for key, reason := range map[string]string{
			"reserved": `"state":"min_hold"`,
			"job@1":    `"done":true`,
			"pool":     `"holder_count":2,"limit":2`,
		} {
			expect(t, local, "GET /locks/"+key, 404, reason)
			expect(t, local, "POST /locks/"+key, 409, reason)
			expect(t, local, "POST /locks/"+key, 409, `"detail":`)
		}

		local.Locks.Drain()
		expect(t, local, "GET /locks/unused", 404, `"refusal":{"code":"draining"`)
		expect(t, local, "GET /locks?all=true", 200, `"refusal":{"code":"draining"`)
		expect(t, local, "GET /locks?all=true&cursor=start", 200, `"refusal":{"code":"draining"`)
	})
}

// fixedState is a store whose keys all have one state.
type fixedState struct {
	Locks
	info store.LockInfo
	err  error
}

func (f fixedState) Inspect(context.Context, store.Key) (store.LockInfo, error) { return f.info, f.err }

func pauseFor(left time.Duration) error {
	return &store.Error{Reason: store.ReasonRecovering, Certain: true, Err: store.RestartGuardError{Ends: time.Now().Add(left), Cause: "the cause"}}
}

func TestRefusalsAreNotCalledFree(t *testing.T) {
	refusing := func(err error) store.LockInfo { return store.LockInfo{State: store.LockFree, Refusal: err} }
	guard := pauseFor(5 * time.Second)
	full := &store.Error{Reason: store.ReasonWriteRefused, Err: errors.New("private detail")}

	for name, test := range map[string]struct {
		stored      fixedState
		state, want string
	}{
		"restart guard": {fixedState{info: refusing(guard)}, "unknown", `"refusal":{"code":"store_recovering"`},
		"full store":    {fixedState{info: refusing(full)}, "unknown", `"refusal":{"code":"store_write_refused"`},
		"failed read":   {fixedState{err: &store.Error{Reason: store.ReasonTimeout}}, "unknown", `"refusal":{"code":"store_unavailable"`},
		"not a lock":    {fixedState{info: store.LockInfo{State: store.LockUnknown}}, "unknown", `"refusal":{"code":"key_conflict"`},
		"own limit":     {fixedState{info: refusing(locker.ErrTooManyLocks)}, "free", "LOCKSIDECAR_MAX_HELD"},
		"transaction":   {fixedState{info: store.LockInfo{State: store.LockHeld, Guarded: true, SessionPID: 7}}, "held", `"transaction":{"pid":7}`},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, local, _ *handler) {
				test.stored.Locks = local.Locks
				local.Locks = test.stored
				expect(t, local, "GET /locks/k", 404, `"state":"`+test.state+`"`)
				expect(t, local, "GET /locks/k", 404, test.want)
			})
		})
	}
}

func TestPauseGivesTheTimeThatRemainsAtTheResponse(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, local, _ *handler) {
		err := pauseFor(time.Minute)
		time.Sleep(37500 * ms)

		w := httptest.NewRecorder()
		local.writeProblem(w, newRequest("POST /locks/k"), err)
		wantHeader(t, w.Header(), "Retry-After", "23")
		verify.Contains(t, "the 503", w.Body.String(), `ends by itself in 23s; the cause`)
		verify.Contains(t, "the 503", w.Body.String(), `"pause_left_ms":22501`)

		local.Locks = fixedState{Locks: local.Locks, info: store.LockInfo{State: store.LockFree, Refusal: err}}
		expect(t, local, "GET /locks/k", 404, `in 23s; the cause","pause_left_ms":22501`)

		pause, _ := store.PauseOf(err)
		local.Health = func(context.Context) Health { return Health{Problem: "paused", Pause: &pause} }
		expect(t, local, "GET /", 200, `"store":"paused","pause_left_ms":22501`, "Accept", "application/json")
	})
}

func TestHoldersSayWhyAKeyWithoutOneIsUnavailable(t *testing.T) {
	guard := pauseFor(5 * time.Second)
	inVirtualTime(t, func(t *testing.T, local, _ *handler) {
		locks := local.Locks
		for rest, info := range map[string]store.LockInfo{
			`,"transaction":{"pid":7}}`:             {State: store.LockHeld, Guarded: true, SessionPID: 7},
			`,"refusal":{"code":"store_recovering"`: {State: store.LockFree, Refusal: guard},
			`}`:                                     {State: store.LockFree, Refusal: locker.ErrTooManyLocks}, // other pods can acquire it
		} {
			local.Locks = fixedState{Locks: locks, info: info}
			expect(t, local, "GET /holders/k", 200, `"state":"free","holders":[]`+rest)
		}
	})
}

func TestViewsNameTheSettingsOfAFailedStore(t *testing.T) {
	denied := &store.Error{Reason: store.ReasonAuthFailed}
	advise := func(detail string, reason store.Reason) string { return detail + "; advice for " + string(reason) }

	cfg := testConfig(failingStore{err: denied})
	cfg.Advise = advise
	expect(t, newHandler(cfg), "GET /locks?all=true", 503, "advice for auth_failed")

	inVirtualTime(t, func(t *testing.T, local, _ *handler) {
		local.Advise = advise
		local.Locks = fixedState{Locks: local.Locks, err: denied}
		expect(t, local, "GET /locks/k", 404, "advice for auth_failed")
	})
}

func TestAdviceDependsOnTheErrorsTypeAndNotOnItsWords(t *testing.T) {
	for cause, want := range map[error]string{
		store.Public("LOCKSIDECAR_X is in the log"): "LOCKSIDECAR_X is in the log+",
		store.Advice("restart it"):                  "restart it",
		io.EOF:                                      "+",
	} {
		cfg := testConfig(failingStore{})
		cfg.Embedded = true
		cfg.Advise = func(detail string, _ store.Reason) string { return detail + "+" }

		response := httptest.NewRecorder()
		newHandler(cfg).writeProblem(response, newRequest("POST /locks/k"), &store.Error{Reason: store.ReasonAuthFailed, Err: cause})
		if got := decodeProblem(t, response).Detail; got != want {
			t.Errorf("detail for %T = %q, want %q", cause, got, want)
		}
	}
}

func TestTypicalMistakesLeadToTheCure(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, local, _ *handler) {
		expect(t, local, "GET /locks/k", 404, "POST")
		expect(t, local, "DELETE /locks/typo", 404, "misspelled")
		expect(t, local, "PUT /locks/k", 405, "POST /locks/KEY")
		expect(t, local, "POST /locks?key=k", 405, "POST /locks/KEY")
		expect(t, local, "POST /unlock/k", 404, "DELETE /locks/KEY")
	})
}
