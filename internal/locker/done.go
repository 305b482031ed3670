package locker

import (
	"context"
	"errors"

	"github.com/locksidecar/locksidecar/internal/store"
)

// ErrNotDone means that a key has no done record or other minimum hold.
var ErrNotDone = errors.New("the key has no done record")

// DeleteDone ends the minimum hold of a released key, whichever sidecar stored it. No
// client works under a minimum hold, so the key is free at once. The errors are ErrNotDone,
// store.ErrKeyConflict and a *store.Error.
func (l *Locker) DeleteDone(key store.Key) error {
	ctx, cancel := context.WithTimeout(context.Background(), l.cfg.StoreTimeout)
	defer cancel()

	grants, err := l.store.Holders(ctx, key)
	if err != nil {
		return err
	}
	if len(grants) != 1 || grants[0].State != store.LockMinHold {
		return ErrNotDone
	}

	sent := l.cfg.Now()
	result, err := l.table.newClaim(store.ClaimSpec{Key: key, Token: grants[0].Token}).Release(ctx, 0)
	if result.Next != (store.Token{}) {
		l.table.handOver(key, result, sent)
	}
	if store.IsLoss(err) {
		return ErrNotDone
	}
	return err
}
