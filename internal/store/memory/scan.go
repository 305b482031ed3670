package memory

import (
	"context"
	"slices"

	"github.com/locksidecar/locksidecar/internal/store"
)

// Scan implements [store.Store]. The cursor is the first key of the page.
func (s *Store) Scan(_ context.Context, cursor string) (store.KeyPage, error) {
	keys := s.keysFrom(store.Key(cursor))
	if len(keys) <= store.ScanSize {
		return store.KeyPage{Keys: keys}, nil
	}

	slices.Sort(keys)
	return store.KeyPage{Keys: keys[:store.ScanSize], Next: string(keys[store.ScanSize])}, nil
}

func (s *Store) keysFrom(first store.Key) (keys []store.Key) {
	s.server.mu.Lock()
	defer s.server.mu.Unlock()

	for key, l := range s.server.locks {
		if key >= first && len(l.holders) > 0 && !key.IsSuccessKey() {
			keys = append(keys, key)
		}
	}
	return keys
}
