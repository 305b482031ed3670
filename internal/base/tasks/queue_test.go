package tasks

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestThrottleRetiresWorkers(t *testing.T) {
	verify.InVirtualTime(t, func(t *testing.T) {
		start := time.Now()
		q := NewQueue(func() clock.Instant { return clock.Instant(time.Since(start)) }, 8)
		q.Throttle = func() bool { return time.Since(start) > 0 }

		var tasks sync.WaitGroup
		for range 16 {
			tasks.Add(1)
			q.Schedule(&Task{Run: func(context.Context) {
				time.Sleep(time.Second)
				tasks.Done()
			}}, 0, 0)
		}
		go q.Run(t.Context())
		tasks.Wait()

		if got, want := time.Since(start), 5*time.Second; got != want {
			t.Errorf("16 tasks took %v, want %v: one round of 8 and four of 2", got, want)
		}
	})
}
