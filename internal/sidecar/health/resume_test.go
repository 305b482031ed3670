package health_test

import (
	"sync"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/storetest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestResumePingsOnlyAnIdleStore(t *testing.T) {
	verify.InVirtualTime(t, func(t *testing.T) {
		m, s := startIdle(t)
		m.Resume(t.Context())
		m.Resume(t.Context())
		s.wantRequests(t, time.Hour, 1, 0)

		// A release or renewal must not wait for a ping.
		s.inUse.Store(true)
		m.Resume(t.Context())
		s.wantRequests(t, 0, 0, 0)
	})
}

func TestAllFirstRequestsWaitUntilASilentConnectionIsReplaced(t *testing.T) {
	verify.InVirtualTime(t, func(t *testing.T) {
		m, s := startIdle(t)
		s.InjectOnce("inspect", storetest.DropRequest)

		var requests sync.WaitGroup
		for range 3 {
			requests.Go(func() {
				m.Resume(t.Context())
				verify.Equal(t, "pings", s.pings.Load(), 2)
				verify.Equal(t, "Up", m.Up(), true)
			})
			time.Sleep(store.MaxRequestTimeout / 3)
		}
		requests.Wait()
	})
}

func TestOnlyTheFirstRequestsWaitForAHangingStore(t *testing.T) {
	verify.InVirtualTime(t, func(t *testing.T) {
		m, s := startIdle(t)
		s.Inject(storetest.DropRequest)

		for _, want := range []time.Duration{2 * store.MaxRequestTimeout, 0, 0} {
			start := time.Now()
			m.Resume(t.Context())
			verify.Equal(t, "delay", time.Since(start), want)
			time.Sleep(time.Minute)
		}
		s.Heal()
		time.Sleep(time.Minute)
	})
}
