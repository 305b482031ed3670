package redis

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
)

// addressCheck notices that an address leads to another server, as a Service does after a rolling
// update. Open connections stay on the previous server for as long as that runs, so it opens a new
// one, whose handshake then closes them; see [connector.admit].
//
// A store that uses locks thus leaves the previous server within half of the restart guard's
// period, which is before the new server's pause ends. An idle store sends nothing.
type addressCheck struct {
	connector *connector
	checked   atomic.Int64 // the clock.Instant at which the latest finished check began

	mu      sync.Mutex
	running context.Context // nil if no check runs; done when requests need not wait for it
}

func newAddressCheck(c *connector) *addressCheck {
	a := &addressCheck{connector: c}
	a.checked.Store(int64(clock.BootTime()))
	return a
}

// checkAddressIfUsed covers a lock for which no further request is sent.
func (s *Store) checkAddressIfUsed() {
	single, ok := s.topology.(singleTopology)
	if ok && s.history.lastUse.Load() > max(0, single.address.checked.Load()) {
		single.address.startAfter(s.config.RestartGuard / 3)
	}
}

// await precedes the request of a claim. After an idle time, it waits for a check. ttl is that of
// the lock that the request acquires, or 0.
//
// After a failover, a holder can renew on the new master while its lock expires on the previous
// one, two thirds of its TTL after the move at the earliest. A rival, whose TTL is usually the same,
// must have left by then. The lower bound limits the new connections.
func (a *addressCheck) await(ctx context.Context, ttl time.Duration) {
	const minAge = 3 * time.Second
	maxAge := a.connector.config.RestartGuard / 2
	if ttl > 0 {
		maxAge = min(maxAge, max(ttl/2, minAge))
	}

	// An early check keeps the requests of a busy store from waiting.
	running := a.startAfter(maxAge * 2 / 3)
	if running != nil && a.age() >= maxAge {
		deadline, _ := ctx.Deadline()
		select {
		case <-running.Done():
		case <-time.After(time.Until(deadline) / 3):
		}
	}
}

func (a *addressCheck) age() time.Duration {
	return clock.BootTime().Sub(clock.Instant(a.checked.Load()))
}

// startAfter starts a check if the latest has the given age. It returns nil if none is needed.
//
// A check that fails counts too. The open connections may be all that a healthy server allows, as
// at maxclients or after a password was rotated.
func (a *addressCheck) startAfter(age time.Duration) (running context.Context) {
	c := a.connector
	if !c.config.maintainsMarker() || a.age() < age || !c.connected() {
		return nil
	}

	a.mu.Lock()
	defer a.mu.Unlock()

	if a.running == nil {
		began := clock.BootTime()
		var cancel context.CancelFunc
		a.running, cancel = context.WithTimeout(c.ctx, c.config.StoreTimeout/3)
		go func() {
			defer cancel()
			c.canConnect()
			a.finish(began)
		}()
	}
	return a.running
}

func (a *addressCheck) finish(began clock.Instant) {
	a.mu.Lock()
	defer a.mu.Unlock()

	a.checked.Store(int64(began))
	a.running = nil
}
