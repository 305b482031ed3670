package redis

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	goredis "github.com/redis/go-redis/v9"

	"github.com/locksidecar/locksidecar/internal/base/clock"
)

// masterHistory records the masters to which an address or the Sentinels have led. A script sees
// only its own server, so the restart guard needs that for two things:
//
//   - The previous master may have granted locks after the new one's pause began.
//   - A master that is used again has a valid marker, but lacks the locks that were granted in between.
type masterHistory struct {
	// These are clock.Instants, or 0.
	lastUse  atomic.Int64 // when a claim sent its latest successful request
	leftLast atomic.Int64 // lastUse at the latest change of the master, until the new one has been told

	mu      sync.Mutex
	current string          // run ID of the master of the latest connection
	reached clock.Instant   // when that connection was opened, or that master last showed a new pause
	seen    map[string]bool // run IDs of all masters so far
}

// admit records the master of a new connection. info is the result of INFO on that connection. If
// admit fails, the connection must not be used.
func (c *connector) admit(ctx context.Context, fresh *conn, client *goredis.Client, info *goredis.Cmd, serverTime int64) error {
	text, err := info.Text()
	if isDenied(err) {
		c.history.setCurrent(unknown) // without INFO, masters cannot be told apart
		return nil
	}
	if err != nil {
		return err
	}

	fresh.runID = parseServerInfo(text, nil).RunID
	if elsewhere, former := c.history.isFormer(fresh.runID); former {
		returned := serverTime - clock.BootTime().Sub(elsewhere).Microseconds() // at the earliest
		if err := c.restartPause(ctx, client, fresh.runID, returned); err != nil {
			return err
		}
	}

	for open := range c.conns.Range {
		if conn := open.(*conn); conn.runID != "" && conn.runID != fresh.runID {
			_ = conn.Close()
		}
	}
	if c.history.setCurrent(fresh.runID) && c.config.Kind == Single {
		c.revalidate("the store has restarted, or its address leads to another server")
	}
	return nil
}

// restartPause deletes the guard's keys on a former master, unless a script would find its marker
// out of date anyway, or another sidecar has restarted the pause since the given time. Idle sidecars
// would otherwise restart it one after another.
func (c *connector) restartPause(ctx context.Context, client *goredis.Client, runID string, since int64) error {
	markerKey := c.config.KeyPrefix + guardMarker
	text, err := client.Get(ctx, markerKey).Result()
	if err != nil && !errors.Is(err, goredis.Nil) {
		return err
	}

	if m, ok := parseMarker(text); ok && (m.runID != runID || since > 0 && m.since > since) {
		return nil
	}
	return client.Del(ctx, markerKey, c.config.KeyPrefix+guardIndex).Err()
}

// isFormer also returns when the address is last known to have led to the other master.
func (h *masterHistory) isFormer(runID string) (elsewhere clock.Instant, former bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.reached, h.seen[runID] && runID != h.current
}

func (h *masterHistory) setCurrent(runID string) (changed bool) {
	h.mu.Lock()
	defer h.mu.Unlock()

	if h.seen == nil {
		h.seen = make(map[string]bool)
	}
	changed = len(h.seen) > 0 && runID != h.current
	if changed {
		h.leftLast.Store(h.lastUse.Load())
	}
	h.seen[runID] = true
	h.current = runID
	h.reached = clock.BootTime()
	return changed
}

// noteNewPause records a sign that the address has left a master and returned to it, which an idle
// store's connections do not show.
func (h *masterHistory) noteNewPause(runID string) {
	h.mu.Lock()
	defer h.mu.Unlock()

	if runID == h.current {
		h.reached = clock.BootTime()
	}
}

// noteUse records a successful request of a claim. Replies can overtake each other.
func (h *masterHistory) noteUse(sent clock.Instant) {
	for last := h.lastUse.Load(); last < int64(sent) && !h.lastUse.CompareAndSwap(last, int64(sent)); {
		last = h.lastUse.Load()
	}
}

// reported records that a script has told a master about a value of leftLast.
func (h *masterHistory) reported(leftLast int64, runID string) {
	h.mu.Lock()
	defer h.mu.Unlock()

	if runID == h.current {
		h.leftLast.CompareAndSwap(leftLast, 0)
	}
}
