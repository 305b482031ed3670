package redis

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/diagnosis"
	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func markedGuard(server *redistest.Server) time.Duration {
	marker, _ := server.Get(markerKey)
	guard, _ := parseMarker(marker)
	return guard
}

// onSingleAndSentinel runs test with a function that opens a store with the documented ACL.
func onSingleAndSentinel(t *testing.T, test func(t *testing.T, server *redistest.Server, withGuard func(time.Duration) *Store)) {
	t.Parallel()
	for name, kind := range map[string]Kind{"single": Single, "sentinel": Sentinel} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := redistest.Start(t)
			enforceACL(t, []*redistest.Server{server}, "single", "checks")
			contact := server
			if kind == Sentinel {
				contact = redistest.StartLoneSentinel(t, server.Addr(), 0)
				createUser(t, contact, "at-sentinels")
			}
			test(t, server, func(guard time.Duration) *Store {
				return open(t, withUser(Config{Kind: kind, RestartGuard: guard}), contact)
			})
		})
	}
}

func TestIdleStoreRemembersALongerGuard(t *testing.T) {
	onSingleAndSentinel(t, func(t *testing.T, server *redistest.Server, withGuard func(time.Duration) *Store) {
		s := withGuard(time.Minute)
		startIdle(t, s, server)

		wantRecovering(t, withGuard(time.Hour))
		verify.Eventually(t, "the guard is adopted", func() bool { return s.guard() == time.Hour })
		wantWarning(t, s, diagnosis.CheckRestartGuard, notUnsafe, guardSetting+"=1h0m0s")

		server.Do("FLUSHALL")
		wantRecovering(t, s)
		verify.Equal(t, "the marker's guard", markedGuard(server), time.Hour)
	})
}

func TestIdleStoreRaisesAShorterGuard(t *testing.T) {
	onSingleAndSentinel(t, func(t *testing.T, server *redistest.Server, withGuard func(time.Duration) *Store) {
		startIdle(t, withGuard(time.Hour), server)

		server.Do("FLUSHALL")
		wantRecovering(t, withGuard(time.Minute))
		verify.Eventually(t, "the guard is raised", func() bool { return markedGuard(server) == time.Hour })
	})
}

// A promoted replica that has missed the raise has such a marker too.
func TestAdoptedGuardOutlastsAnOlderSnapshot(t *testing.T) {
	t.Parallel()
	for _, own := range []time.Duration{0, time.Minute} {
		server := redistest.Start(t)
		wantRecovering(t, open(t, Config{RestartGuard: time.Minute}, server))
		server.Do("SAVE")
		enableGuard(t, server)
		s := open(t, Config{RestartGuard: own}, server)
		wantFailure(t, s.Ping(t.Context()), store.ReasonRecovering, certain)

		server.Restart()
		verify.Equal(t, "the guard in the snapshot", markedGuard(server), time.Minute)
		listenTo(t, s)
		verify.Eventually(t, "the guard is raised", func() bool { return markedGuard(server) == time.Hour })
	}
}

func TestLongestGuardOfTheRedlockServersIsAdopted(t *testing.T) {
	t.Parallel()
	servers := redistest.Config{}.StartMany(t, 2)
	enableGuard(t, servers[0])
	wantRecovering(t, open(t, Config{RestartGuard: time.Minute}, servers[1]))

	var log strings.Builder
	config := Config{RestartGuard: time.Minute, AdoptedGuard: new(AdoptedGuard), Log: slog.New(slog.NewTextHandler(&log, nil))}
	for _, server := range servers {
		startIdle(t, open(t, config, server), server)
	}
	verify.Equal(t, "the adopted guard", config.guard(), time.Hour)
	verify.Equal(t, "lines in the log", strings.Count(log.String(), "\n"), 1)
}

func TestEqualGuardsNeedNoReadAndRaiseNoWarning(t *testing.T) {
	t.Parallel()
	s, proxy, server := openWithProxy(t, Config{RestartGuard: time.Hour - time.Microsecond}) // the marker rounds it up
	wantRecovering(t, s)
	startIdle(t, s, server)

	wantNoWarning(t, s, diagnosis.CheckRestartGuard)
	verify.Equal(t, "GET commands", proxy.Counts()["GET"], 0)
}

// break --dead releases a lock, and a waiter accepts an offer without checking the guard.
func TestStoreThatNeverAcquiresMakesNoOfferWithoutAMarker(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	enableGuard(t, server)
	setGuardStart(t, server, time.Unix(1, 0))
	s := open(t, Config{RestartGuard: time.Hour}, server)
	holder := hold(t, s)
	waiter := enqueue(t, s)

	server.Do("DEL", markerKey) // as on the return to a former master
	breaker := open(t, Config{RestartGuard: time.Hour, NeverAcquires: true}, server)
	mustRelease(t, breaker.Claim(store.ClaimSpec{Key: "k", Token: holder.Token()}), 0)
	wantFailure(t, errorOf(waiter.Acquire(t.Context(), 0)), store.ReasonRecovering, certain)
}
