package locker_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/locker"
)

func TestObserverReceivesEachEventOnce(t *testing.T) {
	// The keys are the expected counts.
	scenarios := map[string]func(e *env, s, other *sidecar){
		"acquired=2 orphan=2": func(e *env, s, _ *sidecar) {
			e.server.Put("no-ttl", "foreign", 0)
			_ = s.tryAcquire("no-ttl", wait(time.Minute))
			e.server.Put("long-ttl", "foreign", 48*time.Hour)
			_ = s.tryAcquire("long-ttl")
		},
		"acquired=3": func(e *env, s, _ *sidecar) {
			s.acquire("k", owner("w1"))
			s.acquire("k", owner("w1"))
			e.wantHeldErr(s.tryAcquire("k"))
		},
		"acquired=2 handed_over=1 held=1 polled=1 released:released=1 woken=1": func(e *env, s, other *sidecar) {
			other.acquire("k")
			waiter := s.enqueue("k")
			s.enqueue("k").cancel()
			e.advance(2 * time.Second)

			e.wantErr(other.release("k"), nil)
			waiter.wantGranted()
			e.wantErr(s.release("k"), nil)
		},
		"acquired=1 released:given_back=1": func(_ *env, s, _ *sidecar) {
			s.Disconnected(s.acquire("k").ID, locker.ClosedUndelivered)
		},
		"acquired=1 held=1 released:unbound=1": func(_ *env, s, _ *sidecar) {
			s.acquireAndClose("k", bound)
		},
		"acquired=1 held=1 lost:shutdown=1 released:dropped=1": func(_ *env, s, _ *sidecar) {
			s.acquire("k")
			s.shutDown(locker.ModeDrop)
		},
		"acquired=1 held=1 lost:gone=1 released:not_ours=1": func(e *env, s, _ *sidecar) {
			s.acquire("k")
			e.server.Wipe()
			e.wantLostErr(s.release("k"), locker.CauseGone)
		},
		"acquired=1 held=1 released:unconfirmed=1": func(e *env, s, _ *sidecar) {
			s.acquire("k")
			s.link.Inject(dropRequest)
			e.wantUnconfirmedErr(s.release("k"))
			e.wantUnconfirmedErr(s.release("k"))

			s.link.Heal()
			e.advance(time.Minute)
			e.wantErr(s.release("k"), nil)
		},
		"acquired=1 held=1 lost:gone=1 renewed=1": func(e *env, s, _ *sidecar) {
			grant := s.acquire("k")
			e.advance(11 * time.Second)

			s.link.InjectOnce("renew", storeDown)
			e.server.Wipe()
			e.advance(20 * time.Second)
			s.wantLost(grant, locker.CauseGone)
		},
	}
	for want, scenario := range scenarios {
		simulateCase(t, want, func(e *env, s, other *sidecar) {
			scenario(e, s, other)
			e.advance(time.Second)
			wantEqual(e, "counts", s.counts.String(), want)
		})
	}
}

func TestGrantAndReleaseAreLogged(t *testing.T) {
	simulate(t, func(e *env, _, _ *sidecar) {
		var log bytes.Buffer
		s := e.startSidecar("c", func(c *locker.Config) {
			c.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		})

		grant := s.acquire("k", owner("w1"))
		e.advance(time.Second)
		e.wantErr(s.releaseGrant(grant), nil)

		fields := fmt.Sprintf("key=k fence=%d owner=w1", grant.Fence)
		for _, want := range []string{
			`msg="lock held" ` + fields,
			`msg="lock released" ` + fields + " held_for=1s result=released",
		} {
			if got := log.String(); !strings.Contains(got, want+"\n") {
				e.t.Errorf("log = %q, want a line that ends in %q", got, want)
			}
		}
	})
}
