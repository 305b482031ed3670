package record

import (
	"maps"
	"slices"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/store"
)

const (
	// maxCacheAge bounds the delay that a lost notification can cause.
	maxCacheAge = 10 * time.Second

	// maxPolledCacheAge applies to a waiting process that is not notified. Every second one of
	// its polls reads the record.
	maxPolledCacheAge = 2500 * time.Millisecond

	// Beyond minCachedKeys, the state of unused keys is dropped. If a key has a holder, it is
	// kept for heldKeyRetention.
	minCachedKeys    = 1024
	heldKeyRetention = time.Minute
)

// keyState is what a process knows about one key. Store.mu guards it.
type keyState struct {
	key    store.Key
	usedAt clock.Instant

	cached   Snapshot
	cachedAt clock.Instant // when the request that returned it was sent
	newest   int64         // the record's version is known to be at least this
	events   int           // counts the notifications

	seen    map[Deadline]clock.Instant // when each holder's deadline first arrived
	waiters map[string]*localWaiter    // by token

	watches      int           // connected watches of the key
	watchedSince clock.Instant // when the latest of them connected

	// A write had an unknown outcome, and none has succeeded since. It may still take effect,
	// or be visible without being durable.
	unsettled bool

	requests []*request
	running  bool          // a goroutine commits the requests
	wake     chan struct{} // tells it of a new request
}

func (s *Store) keyLocked(key store.Key) *keyState {
	now := s.cfg.Now()
	k := s.keys[key]
	if k == nil {
		s.pruneKeysLocked(now)
		k = &keyState{
			key:     key,
			cached:  Snapshot{Record: Record{Key: key}},
			waiters: make(map[string]*localWaiter),
			wake:    make(chan struct{}, 1),
		}
		s.keys[key] = k
	}
	k.usedAt = now
	return k
}

// pruneKeysLocked drops the state of unused keys whenever the number of keys has doubled.
func (s *Store) pruneKeysLocked(now clock.Instant) {
	if len(s.keys) < max(s.pruneAt, minCachedKeys) {
		return
	}

	maps.DeleteFunc(s.keys, func(_ store.Key, k *keyState) bool {
		idle := now.Sub(k.usedAt)
		held := slices.ContainsFunc(k.cached.Holders, func(h Holder) bool { return h.Ended == "" })
		inUse := k.running || len(k.waiters) > 0 || k.watches > 0
		return !inUse && (!held || idle > heldKeyRetention) && (!k.unsettled || idle > s.cfg.Retention)
	})
	s.pruneAt = 2 * len(s.keys)
}

// cache replaces the cached record. It returns the tokens of the waiters that must now poll.
func (k *keyState) cache(got Snapshot, sent, now clock.Instant, process string) (wake []store.Token) {
	seen := make(map[Deadline]clock.Instant, len(got.Holders))
	for _, h := range got.Holders {
		first, known := k.seen[h.Until]
		if !known {
			first = now
		}
		seen[h.Until] = first

		switch {
		case h.Ended == store.LockMinHold && !known:
			for _, w := range k.waiters {
				wake = append(wake, w.spec.Token)
			}
		case h.Process != process:
		case !h.Offer:
			delete(k.waiters, h.Token)
		case !slices.Contains(k.cached.Holders, h):
			wake = append(wake, store.TokenFromStore(h.Token))
			if w := k.waiters[h.Token]; w != nil {
				w.ticket = 0 // if it misses the offer, only its own poll lists it again
			}
		}
	}

	k.cached = got
	k.cachedAt = sent
	k.seen = seen
	return wake
}

// ages returns for how long the process has seen each holder's deadline.
func (k *keyState) ages(now clock.Instant) map[Deadline]time.Duration {
	ages := make(map[Deadline]time.Duration, len(k.seen))
	for deadline, first := range k.seen {
		ages[deadline] = now.Sub(first)
	}
	return ages
}

// isCurrent reports whether notifications that have arrived since the given time would have
// revealed a change of the cached record.
func (k *keyState) isCurrent(notifiedSince, now clock.Instant) bool {
	return notifiedSince < k.cachedAt && now.Sub(k.cachedAt) < maxCacheAge
}
