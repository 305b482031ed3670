package health

import (
	"context"
	"errors"

	"github.com/locksidecar/locksidecar/internal/store"
)

// Inspect implements [store.Store]. A store can answer reads while it grants no locks, as when
// it is full. A ping is a write, so it is repeated only if the latest one was refused.
func (m *Monitor) Inspect(ctx context.Context, key store.Key) (store.LockInfo, error) {
	info, err := m.Store.Inspect(ctx, key)
	if err != nil || info.State != store.LockFree || info.Refusal != nil {
		return info, err
	}

	m.mu.Lock()
	latest := m.pingErr
	m.mu.Unlock()

	if isRefusal(latest) {
		if err := m.Probe(ctx); isRefusal(err) {
			info.Refusal = err
		}
	}
	return info, nil
}

func isRefusal(err error) bool {
	_, failed := errors.AsType[*store.Error](err)
	return failed && !store.IsCongested(err)
}
