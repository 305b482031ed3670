package redis

import (
	"errors"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/faultproxy"
	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// rollingUpdate has a store with a period of an hour, which is past its first pause on the previous
// server. That server keeps running and keeps its connections when the address moves.
type rollingUpdate struct {
	previous, next *redistest.Server
	service        *faultproxy.Link
	store          *Store
}

func startRollingUpdate(t *testing.T) rollingUpdate {
	t.Parallel()
	servers := redistest.Config{}.StartMany(t, 2)
	u := rollingUpdate{previous: servers[0], next: servers[1], service: startLink(t, servers[0], 0)}
	config := defaultGuard(time.Hour)
	config.Addrs = []string{u.service.Addr()}
	u.store = open(t, config)
	wantRecovering(t, u.store)
	u.previous.AgeGuard(time.Hour)
	mustCheckGuards(t, u.store)
	return u
}

// move gives the address to the next server, whose pause began the given time ago.
func (u rollingUpdate) move(t *testing.T, ago time.Duration) {
	u.service.SetUpstream(u.next.Addr())
	wantRecovering(t, open(t, defaultGuard(time.Hour), u.next))
	u.next.AgeGuard(ago)
}

func (u rollingUpdate) ageAddressCheck(age time.Duration) {
	u.store.topology.(singleTopology).address.checked.Store(int64(clock.BootTime().Add(-age)))
}

// wantPauseLeft checks the pause for a process that has not seen the previous server.
func (u rollingUpdate) wantPauseLeft(t *testing.T, want time.Duration) {
	t.Helper()
	pause, _ := store.PauseOf(open(t, defaultGuard(time.Hour), u.next).Ping(t.Context()))
	if got := pause.Left(); (got - want).Abs() > time.Minute {
		t.Errorf("remaining pause = %v, want %v", got, want)
	}
}

func TestHolderLeavesAServerThatHasLostTheAddress(t *testing.T) {
	u := startRollingUpdate(t)
	events := listenTo(t, u.store)
	holder := hold(t, u.store)

	u.move(t, 20*time.Minute)
	u.ageAddressCheck(20 * time.Minute)
	events.wantRevalidation(t, "another server")
	verify.Eventually(t, "the lock is lost", func() bool {
		return errors.Is(holder.Renew(t.Context(), store.Renewal{TTL: time.Minute}), store.ErrGone)
	})

	mustCheckGuards(t, u.store)
	u.wantPauseLeft(t, time.Hour)
}

func TestIdleStoreChecksTheAddressBeforeItsNextGrant(t *testing.T) {
	u := startRollingUpdate(t)
	u.move(t, 40*time.Minute)
	u.ageAddressCheck(40 * time.Minute)

	wantRecovering(t, u.store)
	wantExists(t, u.previous, "lock:k", false)

	// It has had no lock from the previous server.
	mustCheckGuards(t, u.store)
	u.wantPauseLeft(t, 20*time.Minute)
}

// The holder has moved to the next server, so its lock has expired on the previous one.
func TestRivalChecksTheAddressWithinHalfItsTTL(t *testing.T) {
	u := startRollingUpdate(t)
	u.move(t, 0)
	u.ageAddressCheck(5 * time.Second)

	rival := u.store.Claim(store.ClaimSpec{Key: "k", TTL: 10 * time.Second})
	wantFailure(t, errorOf(rival.Acquire(t.Context(), 0)), store.ReasonRecovering, certain)
}

func TestLateStoreProlongsThePauseByAtMostOnePeriod(t *testing.T) {
	u := startRollingUpdate(t)
	hold(t, u.store)
	u.move(t, 90*time.Minute)
	u.ageAddressCheck(time.Hour)

	wantRecovering(t, u.store)
	u.wantPauseLeft(t, 30*time.Minute)
}

func TestAddressIsCheckedOnlyForLocks(t *testing.T) {
	u := startRollingUpdate(t)
	u.move(t, 0)
	u.ageAddressCheck(time.Hour)

	u.store.checkAddressIfUsed()
	mustPing(t, u.store)
	verify.NoError(t, errorOf(u.store.Inspect(t.Context(), "k")))
}

func TestFailedAddressCheckStopsNoLock(t *testing.T) {
	u := startRollingUpdate(t)
	u.previous.Do("CONFIG", "SET", "maxclients", 1)
	u.ageAddressCheck(time.Hour)
	hold(t, u.store)
}
