package client

import (
	"context"
	"io"
	"log"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestScheduleRetriesLastSuccessWhileHoldingKey(t *testing.T) {
	sidecar := &scriptedSidecar{validFor: time.Hour, closed: make(chan struct{}, 2)}

	var mu sync.Mutex
	var writes []string
	record := func(write string) int {
		mu.Lock()
		defer mu.Unlock()

		writes = append(writes, write)
		return len(writes)
	}

	c := startServer(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.Method + " " + r.URL.Path {
		case "GET /schedules/k", "POST /schedules/k":
			_, _ = io.WriteString(w, `{"after":"2027-01-07T03:00:00Z","due":{"id":"2027-01-08T03:00:00Z","wait_ms":60000,"keep_ms":90000}}`)
		case "GET /locks/k@2027-01-08T03:00:00Z", "GET /locks/k": // after a slow grant, the client measures the clock again
			_, _ = io.WriteString(w, "{}")
		case "POST /locks/k":
			sidecar.grantAndHang(w, r)
		case "POST /last-success/k":
			if record("last success "+r.FormValue("keep")) == 2 {
				refuse(http.StatusServiceUnavailable, "store_unavailable")(w, r)
			}
		case "DELETE /locks/k":
			record("release")
		default:
			record("done=" + r.FormValue("done") + " " + r.FormValue("keep"))
		}
	})

	ctx, stop := context.WithTimeout(t.Context(), testTimeout)
	defer stop()
	wantError(t, c.Schedule(ctx, "k", "0 3 * * *", func(context.Context, *Lock, time.Time) error {
		stop() // which must not interrupt the recording
		return nil
	}), nil)

	record("returned")
	wantEqual(t, "writes", strings.Join(writes, ", "), "done=true 90000ms, last success 90000ms, last success 90000ms, release, returned")
}

func TestIdleSchedulesShareConnections(t *testing.T) {
	const schedules = 200
	var requests atomic.Int32
	var connections sync.Map
	c := startServer(t, func(w http.ResponseWriter, r *http.Request) {
		connections.Store(r.RemoteAddr, true)
		requests.Add(1)
		_, _ = io.WriteString(w, `{"after":"2027-01-07T03:00:00Z","sleep_ms":60000}`)
	})

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	results := make(chan error, schedules)
	for range schedules {
		go func() { results <- c.Schedule(ctx, "k", "@daily", nil) }()
	}
	wantEqual(t, "each schedule has asked", becomesTrue(func() bool { return requests.Load() >= schedules }), true)

	stop()
	for range schedules {
		wantError(t, receive(t, "the end of a schedule", results), nil)
	}

	// While a request dials, it can get another's connection, which leaves one more in the pool.
	count := 0
	for range connections.Range {
		count++
	}
	if count > maxIdleConnections {
		t.Errorf("number of connections = %d, want at most %d", count, maxIdleConnections)
	}
}

func TestScheduleLogsAnUnexpectedEnd(t *testing.T) {
	sidecar := &scriptedSidecar{validFor: time.Hour, closed: make(chan struct{}, 2)}
	c := startServer(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.FormValue("cron") == "nonsense":
			refuse(http.StatusBadRequest, "invalid_parameter")(w, r)
		case r.URL.Path == "/schedules/k":
			_, _ = io.WriteString(w, `{"after":"2027-01-07T03:00:00Z","due":{"id":"2027-01-08T03:00:00Z","wait_ms":60000,"keep_ms":90000}}`)
		case r.Method == http.MethodPost:
			sidecar.grantAndHang(w, r)
		default:
			_, _ = io.WriteString(w, "{}")
		}
	})
	exit := func(context.Context, *Lock, time.Time) error {
		runtime.Goexit()
		return nil
	}
	stopped, stop := context.WithCancel(t.Context())
	stop()

	for _, test := range []struct {
		name      string
		call      func() error
		wantCause string // empty if nothing must be logged
		wantErr   error
		wantPanic bool
	}{
		{name: "stop", call: func() error { return c.Schedule(stopped, "k", "@daily", nil) }},
		{name: "invalid option", call: func() error { return c.Schedule(t.Context(), "k", "@daily", nil, Shared()) }, wantCause: "remove Limit and Shared", wantErr: ErrInvalid},
		{name: "refusal", call: func() error { return c.Schedule(t.Context(), "k", "nonsense", nil) }, wantCause: "refused: the detail", wantErr: ErrInvalid},
		{name: "panic", call: func() error { return c.Schedule(t.Context(), "k", "@daily", nil, nil) }, wantCause: "panic: runtime error", wantPanic: true},
		{name: "Goexit", call: func() error { return c.Schedule(t.Context(), "k", "@daily", exit) }, wantCause: "runtime.Goexit"},
	} {
		t.Run(test.name, func(t *testing.T) {
			var logged strings.Builder
			defer log.SetOutput(log.Writer())
			log.SetOutput(&logged) // slog's default handler writes there

			var err error
			panicked := make(chan bool)
			go func() {
				defer func() { panicked <- recover() != nil }()
				err = test.call()
			}()
			wantEqual(t, "the call has panicked", receive(t, "the end of the schedule", panicked), test.wantPanic)
			wantError(t, err, test.wantErr)

			if test.wantCause == "" {
				wantEqual(t, "the log", logged.String(), "")
				return
			}
			wantEqual(t, "number of messages", strings.Count(logged.String(), "\n"), 1)
			wantContains(t, "the log", logged.String(), "the schedule cannot run key=k")
			wantContains(t, "the log", logged.String(), test.wantCause)
		})
	}
}
