package record

import (
	"context"

	"github.com/locksidecar/locksidecar/internal/store"
)

// Watch implements [store.HolderReader].
func (s *Store) Watch(ctx context.Context, key store.Key, changed func()) {
	s.reconnect(ctx, func() error { return s.watchOnce(ctx, key, changed) })
}

func (s *Store) watchOnce(ctx context.Context, key store.Key, changed func()) error {
	connected := false // guarded by s.mu
	setConnected := func(now bool) {
		s.mu.Lock()
		defer s.mu.Unlock()

		k := s.keyLocked(key)
		if connected {
			k.watches--
		}
		if now {
			k.watches++
			k.watchedSince = s.cfg.Now()
		}
		connected = now
	}
	defer setConnected(false)

	ready := func() {
		setConnected(true)
		changed()
	}
	return s.cfg.Backend.Watch(ctx, Filter{Key: key}, ready, func(e Event) {
		e.Key = key // an unreadable record has none
		s.receive(e)
		changed()
	})
}

// isWatched reports whether this process has a working watch of the key.
func (s *Store) isWatched(key store.Key) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	k := s.keys[key]
	return k != nil && k.watches > 0
}
