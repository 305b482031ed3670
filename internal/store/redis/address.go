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

// checkAddressIfUsed checks in the background, so that the requests of a busy store never wait.
func (s *Store) checkAddressIfUsed() {
	single, ok := s.topology.(singleTopology)
	if ok && s.history.lastUse.Load() > max(0, single.address.checked.Load()) {
		single.address.startAfter(s.config.RestartGuard / 3)
	}
}

// await precedes the request of a claim. After an idle time, it waits for a check.
func (a *addressCheck) await(ctx context.Context) {
	if running := a.startAfter(a.connector.config.RestartGuard / 2); running != nil {
		deadline, _ := ctx.Deadline()
		select {
		case <-running.Done():
		case <-time.After(time.Until(deadline) / 3):
		}
	}
}

// startAfter starts a check if the latest has the given age. It returns nil if none is needed.
//
// A check that fails counts too. The open connections may be all that a healthy server allows, as
// at maxclients or after a password was rotated.
func (a *addressCheck) startAfter(age time.Duration) (running context.Context) {
	c := a.connector
	now := clock.BootTime()
	if !c.config.maintainsMarker() || now.Sub(clock.Instant(a.checked.Load())) < age || !c.connected() {
		return nil
	}

	a.mu.Lock()
	defer a.mu.Unlock()

	if a.running == nil {
		var cancel context.CancelFunc
		a.running, cancel = context.WithTimeout(c.ctx, c.config.StoreTimeout/3)
		go func() {
			defer cancel()
			c.canConnect()
			a.finish(now)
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
