package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/locksidecar/locksidecar/client"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// scheduleCases check the capacity that docs/deploy/stores/leases.md states.
func scheduleCases(t *test) {
	t.run("20 healthy jobs leave room for other locks", func(t *test) { t.runJobs(nil, 1) })
	t.run("20 failing jobs leave room for other locks", func(t *test) { t.runJobs(errors.New("planned"), 2) })
}

func (t *test) runJobs(result error, wantStarts int64) {
	const jobs, workers = 20, 4
	sidecar := t.startSidecar().AwaitReady()
	tick := time.Now().Add(10 * time.Second)

	var starts atomic.Int64
	work := func(context.Context, *client.Lock, time.Time) error {
		starts.Add(1)
		return result
	}
	for range workers {
		defer t.startSchedules(sidecar, jobs, fmt.Sprintf("@every %ds", tick.Unix()), work)()
	}

	// The application acquires five locks per second.
	for i := 0; starts.Load() < jobs*wantStarts || time.Since(tick) < 5*time.Second; i++ {
		if time.Since(tick) > 2*time.Minute {
			t.Fatalf("starts = %d, want %d", starts.Load(), jobs*wantStarts)
		}
		sidecar.Must(http.StatusCreated, "POST", fmt.Sprint("/locks/other-", i), "ttl=10m")
		time.Sleep(200 * time.Millisecond)
	}
	verify.Equal(t, "starts", starts.Load(), jobs*wantStarts)
}

// startSchedules starts one worker with the given number of jobs.
func (t *test) startSchedules(sidecar *sidecartest.Process, jobs int, cron string, work client.ScheduledWork) (stop func()) {
	locks, err := client.New(client.Config{URL: sidecar.URL})
	t.check(err)

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	for i := range jobs {
		running.Go(func() {
			verify.Error(t, locks.Schedule(ctx, fmt.Sprint("job-", i), cron, work, client.Attempts(2)), nil)
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}
