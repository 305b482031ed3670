package client

import (
	"context"
	"io"
	"net/http"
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
		case "GET /schedules/k":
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

	ctx, stop := context.WithTimeout(testContext(t), testTimeout)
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

	ctx, stop := context.WithCancel(testContext(t))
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
