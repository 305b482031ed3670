package health_test

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/locksidecar/locksidecar/internal/sidecar/health"
	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/diagnosis"
	"github.com/locksidecar/locksidecar/internal/store/redlock"
	"github.com/locksidecar/locksidecar/internal/testutil/storetest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// meteredServer counts pings and checks.
type meteredServer struct {
	*server
	inUse         atomic.Bool
	pings, checks atomic.Int32
}

func (s *meteredServer) Ping(ctx context.Context) error {
	s.pings.Add(1)
	return s.server.Ping(ctx)
}

func (s *meteredServer) Report(ctx context.Context) (diagnosis.Report, error) {
	s.checks.Add(1)
	return s.server.Report(ctx)
}

// wantRequests lets time pass, and checks the requests since the previous call.
func (s *meteredServer) wantRequests(t *testing.T, after time.Duration, pings, checks int32) {
	t.Helper()
	time.Sleep(after)
	synctest.Wait()
	verify.Equal(t, "pings", s.pings.Swap(0), pings)
	verify.Equal(t, "checks", s.checks.Swap(0), checks)
}

// startIdle returns a monitor that has not been used for an hour.
func startIdle(t *testing.T) (*health.Monitor, *meteredServer) {
	s := &meteredServer{server: newServer()}
	m := health.NewMonitor(s, store.MaxRequestTimeout, slog.New(slog.DiscardHandler))
	m.InUse = s.inUse.Load
	t.Cleanup(m.Close)
	go m.Run(t.Context())

	s.wantRequests(t, time.Hour, 1, 1)
	return m, s
}

func TestPingsFollowUse(t *testing.T) {
	verify.InVirtualTime(t, func(t *testing.T) {
		m, s := startIdle(t)

		m.Claim(store.ClaimSpec{Key: "brief", TTL: time.Second})
		s.wantRequests(t, time.Hour, 1, 1)

		s.inUse.Store(true)
		s.wantRequests(t, 2*time.Minute, 12, 2)
		s.inUse.Store(false)
		s.wantRequests(t, time.Hour, 0, 0)
	})
}

func TestProbeAndScrapeOfIdleStoreAreCurrent(t *testing.T) {
	for name, observe := range map[string]func(*health.Monitor, context.Context){
		"probe":  func(m *health.Monitor, ctx context.Context) { m.Status(ctx) },
		"scrape": (*health.Monitor).Refresh,
	} {
		verify.InVirtualTime(t, func(t *testing.T) {
			m, s := startIdle(t)
			s.report.Store(&diagnosis.Report{Warnings: []diagnosis.Warning{{Check: diagnosis.CheckEviction}}})
			observe(m, t.Context())
			verify.Equal(t, "the warning after a "+name, m.Warnings()[diagnosis.CheckEviction], true)
			s.wantRequests(t, time.Hour, 1, 1)

			s.Inject(fail(store.ReasonUnavailable))
			observe(m, t.Context())
			verify.Equal(t, "Up after a "+name, m.Up(), false)

			// The recovery is noticed without another.
			s.Heal()
			s.wantRequests(t, time.Hour, 2, 1)
			verify.Equal(t, "Up after the recovery", m.Up(), true)
		})
	}
}

func TestScrapeDoesNotWaitForAHangingStore(t *testing.T) {
	verify.InVirtualTime(t, func(t *testing.T) {
		m, s := startIdle(t)
		s.Inject(storetest.DropRequest)

		start := time.Now()
		m.Refresh(t.Context())
		if took := time.Since(start); took >= time.Second {
			t.Errorf("Refresh took %v, want less than 1s", took)
		}
		time.Sleep(store.MaxRequestTimeout + time.Second)
		verify.Equal(t, "Up", m.Up(), false)
	})
}

func TestPingsContinueUntilEveryNodeWorks(t *testing.T) {
	verify.InVirtualTime(t, func(t *testing.T) {
		a := &meteredServer{server: newServer()}
		a.Inject(fail(store.ReasonUnavailable))
		m, _ := start(t, redlock.New(redlock.Config{Nodes: []store.Store{a, newServer(), newServer()}, Names: []string{"a", "b", "c"}}))

		time.Sleep(time.Hour)
		a.Heal()
		time.Sleep(time.Minute)
		verify.Equal(t, "the node is up", m.NodesUp()["a"], true)

		a.pings.Store(0)
		a.checks.Store(0)
		a.wantRequests(t, time.Hour, 0, 0)
	})
}
