package etcd

import (
	"context"
	"errors"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/retry"
	"github.com/locksidecar/locksidecar/internal/store"
)

// minBackoff is the first delay before a retry.
const minBackoff = 50 * time.Millisecond

// errStale reports that a step relied on outdated knowledge of a key, a lease or the
// raft term. The operation starts again.
var errStale = errors.New("the state in etcd changed during the request")

// retryStale calls step until it returns something other than errStale, and converts
// the result to an error of the store contract.
func retryStale(ctx context.Context, step func() error) error {
	const immediateRetries = 3

	var delay retry.Backoff
	for attempt := 0; ; attempt++ {
		err := step()
		if err == nil || store.IsLoss(err) || errors.Is(err, store.ErrKeyConflict) {
			return err
		}
		if !errors.Is(err, errStale) {
			return storeError(err)
		}
		if attempt >= immediateRetries && !retry.Sleep(ctx, delay.Next(minBackoff)) {
			return &store.Error{Reason: store.ReasonTimeout, Err: err}
		}
	}
}
