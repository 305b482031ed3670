package locker_test

import (
	"bytes"
	"context"
	"log/slog"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/locker"
)

// likeExec binds a lock for a client that stops 5 s before the validity ends. With the
// default TTL, that is 22.5 s after the last renewal.
func likeExec(r *locker.Request) {
	r.Bound = true
	r.StopMargin = locker.StopMargin{Normal: 5 * time.Second, Draining: 5 * time.Second}
}

func (e *env) breakLock(grant locker.Status) {
	_, err := e.direct.Break(context.Background(), grant.Key, e.inspect(grant.Key).Token)
	e.wantErr(err, nil)
}

func TestEachLossIsLoggedCountedAndListedOnce(t *testing.T) {
	tests := map[string]struct {
		want locker.Cause // empty if the lock was not lost
		run  func(e *env, s *sidecar)
	}{
		"the client stops in an outage and releases": {locker.CauseExpired, func(e *env, s *sidecar) {
			grant := s.acquire("k", likeExec)
			s.link.Inject(storeDown)
			e.advance(23 * time.Second)
			e.wantUnconfirmedErr(s.releaseGrant(grant))
		}},
		"the client stops in an outage and disconnects": {locker.CauseExpired, func(e *env, s *sidecar) {
			grant := s.acquire("k", likeExec)
			s.link.Inject(storeDown)
			e.advance(23 * time.Second)
			s.Disconnected(grant.ID, locker.Closed)
		}},
		"the store returns while the client stops": {locker.CauseExpired, func(e *env, s *sidecar) {
			grant := s.acquire("k", likeExec)
			s.link.Inject(storeDown)
			e.advance(23 * time.Second)
			s.link.Heal()
			e.advance(4 * time.Second)
			e.wantErr(s.releaseGrant(grant), nil)
		}},
		"the client stops, and its release finds the lock gone": {locker.CauseExpired, func(e *env, s *sidecar) {
			grant := s.acquire("k", likeExec)
			s.link.Inject(storeDown)
			e.advance(23 * time.Second)
			e.server.Wipe()
			s.link.Heal()
			e.wantLostErr(s.releaseGrant(grant), locker.CauseGone)
		}},
		"the client stops after the sidecar": {locker.CauseExpired, func(e *env, s *sidecar) {
			grant := s.acquire("k", likeExec)
			s.link.Inject(storeDown)
			e.advance(28 * time.Second)
			e.wantLostErr(s.releaseGrant(grant), locker.CauseExpired)
		}},
		"the client stops before max_hold": {locker.CauseMaxHold, func(e *env, s *sidecar) {
			grant := s.acquire("k", likeExec, maxHold(time.Minute))
			e.advance(55 * time.Second)
			e.wantErr(s.releaseGrant(grant), nil)
		}},
		"the client stops before the grace period ends": {locker.CauseShutdown, func(e *env, s *sidecar) {
			grant := s.acquire("k", likeExec)
			go s.Shutdown(context.Background(), locker.ModeDrop, 10*time.Second)
			e.advance(6 * time.Second)
			e.wantErr(s.releaseGrant(grant), nil)
		}},
		"the client reports a stop that the sidecar could not see": {locker.CauseExpired, func(e *env, s *sidecar) {
			grant := s.acquire("k", likeExec)
			e.wantErr(s.Release("k", handleOf(grant), locker.ReleaseOptions{StoppedBy: new(locker.CauseExpired)}), nil)
		}},
		"the client reports another cause than the time suggests": {locker.CauseExpired, func(e *env, s *sidecar) {
			grant := s.acquire("k", likeExec, maxHold(time.Minute))
			e.advance(55 * time.Second)
			e.wantErr(s.Release("k", handleOf(grant), locker.ReleaseOptions{StoppedBy: new(locker.CauseExpired)}), nil)
		}},
		"the client reports that it has waited for a late renewal": {"", func(e *env, s *sidecar) {
			grant := s.acquire("k", likeExec)
			s.link.Inject(storeDown)
			e.advance(23 * time.Second)
			s.link.Heal()
			e.advance(4 * time.Second)
			e.wantErr(s.Release("k", handleOf(grant), locker.ReleaseOptions{StoppedBy: new(locker.Cause)}), nil)
		}},
		"a report does not hide an expiry": {locker.CauseExpired, func(e *env, s *sidecar) {
			grant := s.acquire("k", likeExec)
			s.link.Inject(storeDown)
			e.advance(28 * time.Second)
			e.wantLostErr(s.Release("k", handleOf(grant), locker.ReleaseOptions{StoppedBy: new(locker.Cause)}), locker.CauseExpired)
		}},
		"a caller that may not be the holder reports a stop": {"", func(e *env, s *sidecar) {
			s.acquire("k", likeExec)
			e.wantErr(s.Release("k", locker.Handle{}, locker.ReleaseOptions{StoppedBy: new(locker.CauseExpired)}), nil)
		}},
		"the work ends early in an outage": {"", func(e *env, s *sidecar) {
			grant := s.acquire("k", likeExec)
			s.link.Inject(storeDown)
			e.advance(22 * time.Second)
			e.wantUnconfirmedErr(s.releaseGrant(grant))
		}},
		"the work ends early in the grace period": {"", func(e *env, s *sidecar) {
			grant := s.acquire("k", likeExec)
			go s.Shutdown(context.Background(), locker.ModeDrop, 10*time.Second)
			e.advance(4 * time.Second)
			e.wantErr(s.releaseGrant(grant), nil)
		}},
		"an outage ends in time": {"", func(e *env, s *sidecar) {
			grant := s.acquire("k", likeExec)
			s.link.Inject(storeDown)
			e.advance(19 * time.Second)
			s.link.Heal()
			e.advance(time.Minute)
			e.wantErr(s.releaseGrant(grant), nil)
		}},
		"a renewal finds a break": {locker.CauseBroken, func(e *env, s *sidecar) {
			grant := s.acquire("k")
			e.breakLock(grant)
			e.advance(11 * time.Second)
			e.wantLostErr(s.releaseGrant(grant), locker.CauseTaken)
		}},
		"the release finds a break": {locker.CauseBroken, func(e *env, s *sidecar) {
			grant := s.acquire("k")
			e.breakLock(grant)
			e.wantLostErr(s.releaseGrant(grant), locker.CauseTaken)
		}},
		"a retry of the release finds the lock gone": {locker.CauseGone, func(e *env, s *sidecar) {
			grant := s.acquire("k")
			s.link.Inject(storeDown)
			e.wantUnconfirmedErr(s.releaseGrant(grant))
			e.server.Wipe()
		}},
		"a forced release": {locker.CauseRevoked, func(e *env, s *sidecar) {
			s.acquire("k", owner("w1"))
			e.wantErr(s.Release("k", locker.Handle{}, locker.ReleaseOptions{Force: true}), nil)
		}},
		"a forced release of one grant": {locker.CauseRevoked, func(e *env, s *sidecar) {
			grant := s.acquire("k", owner("w1"))
			e.wantErr(s.Release("k", handleOf(grant), locker.ReleaseOptions{Force: true}), nil)
		}},
		"a release of all locks": {locker.CauseRevoked, func(_ *env, s *sidecar) {
			s.acquire("k")
			s.ReleaseWhere("", true)
		}},
		"a shutdown drops the lock": {locker.CauseShutdown, func(_ *env, s *sidecar) {
			s.acquire("k")
			s.shutDown(locker.ModeDrop)
		}},
		"a shutdown abandons a bound lock": {locker.CauseShutdown, func(_ *env, s *sidecar) {
			s.acquire("k", bound)
			s.shutDown(locker.ModeRelease)
		}},
		"a shutdown leaves a lock that nobody will recover": {locker.CauseShutdown, func(_ *env, s *sidecar) {
			s.acquire("k", noRenew)
			s.shutDown(locker.ModeRelease)
		}},
		"a waiter gives up": {"", func(e *env, s *sidecar) {
			e.server.Put("k", "foreign", time.Hour)
			s.enqueue("k").cancel()
		}},
	}

	loggedCause := regexp.MustCompile(`msg="lock lost.* key=k .* cause=(\w+)\n`)
	for name, test := range tests {
		simulateCase(t, name, func(e *env, _, _ *sidecar) {
			var log bytes.Buffer
			s := e.startSidecar("c", func(c *locker.Config) { c.Log = slog.New(slog.NewTextHandler(&log, nil)) })
			test.run(e, s)
			s.link.Heal()
			e.advance(2 * time.Minute)

			var logged, counted, want []locker.Cause
			for _, match := range loggedCause.FindAllStringSubmatch(log.String(), -1) {
				logged = append(logged, locker.Cause(match[1]))
			}
			for _, cause := range locker.ReportedCauses {
				counted = append(counted, slices.Repeat([]locker.Cause{cause}, s.counts.Get("lost:"+string(cause)))...)
			}
			if test.want != "" {
				want = append(want, test.want)
			}
			if !slices.Equal(logged, want) || !slices.Equal(counted, want) {
				e.t.Errorf("losses: logged %q and counted %q, want %q", logged, counted, want)
			}

			if test.want == locker.CauseBroken {
				want = []locker.Cause{locker.CauseTaken}
			}
			if listed := listedLosses(s.List()); !slices.Equal(listed, want) {
				e.t.Errorf("listed losses = %q, want %q", listed, want)
			}
		})
	}
}

func listedLosses(entries []locker.Entry) (causes []locker.Cause) {
	for _, entry := range entries {
		if entry.State == locker.StateLost {
			causes = append(causes, entry.Lost.Cause)
		}
	}
	return causes
}

func TestListKeepsTheLatestReleasedLossesForTenMinutes(t *testing.T) {
	simulate(t, func(e *env, s, _ *sidecar) {
		var grants []locker.Status
		for range 201 {
			grant := s.acquire("k")
			e.server.Wipe()
			e.wantLostErr(s.releaseGrant(grant), locker.CauseGone)
			grants = append(grants, grant)
		}
		wantEqual(e, "entries for clients", len(s.AcknowledgeAll()), 0)

		e.advance(9 * time.Minute)
		entries := s.List()
		wantEqual(e, "losses after 9 minutes", len(listedLosses(entries)), 200)
		wantEqual(e, "the oldest is listed", slices.ContainsFunc(entries, func(entry locker.Entry) bool { return entry.ID == grants[0].ID }), false)

		e.advance(time.Minute)
		wantEqual(e, "entries after 10 minutes", len(s.List()), 0)
	})
}

func TestExpiryBetweenShutdownAndExitIsLeftToTheNextProcess(t *testing.T) {
	simulate(t, func(e *env, _, _ *sidecar) {
		var before, after bytes.Buffer
		logTo := func(log *bytes.Buffer) configOption {
			return func(c *locker.Config) { c.Log = slog.New(slog.NewTextHandler(log, nil)) }
		}
		s := e.startWithJournal().restart(logTo(&before))
		s.Delivered(s.acquire("k").ID)
		s.link.Inject(storeDown)

		wantEqual(e, "Left", s.shutDown(locker.ModeGuarded).Left, 1)
		e.advance(time.Minute)
		s.restart(logTo(&after))

		wantEqual(e, "losses in the first log", bytes.Count(before.Bytes(), []byte("lock lost")), 0)
		wantEqual(e, "losses in the second log", bytes.Count(after.Bytes(), []byte("lock lost")), 1)
	})
}
