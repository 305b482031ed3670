package recordtest

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/locker"
	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/lockertest"
)

// Sidecar runs a Locker with the default timeouts until the test ends.
func Sidecar(t testing.TB, s store.Store) *locker.Locker {
	config := lockertest.Config(clock.BootTime)
	config.StoreTimeout, config.TimeoutFromTTL = store.MaxRequestTimeout, true
	l := locker.New(config, s)
	if err := s.Ping(t.Context()); err != nil {
		t.Fatal(err)
	}

	var running sync.WaitGroup
	running.Go(func() { l.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return l
}

// Lock acquires a lock with automatic renewal.
func Lock(ctx context.Context, l *locker.Locker, key store.Key, ttl, wait time.Duration) (locker.Status, error) {
	status, _, err := l.Acquire(ctx, locker.Request{Key: key, TTL: ttl, Wait: wait, Renew: true})
	if err == nil {
		l.Delivered(status.ID)
	}
	return status, err
}

// Unlock releases a grant.
func Unlock(l *locker.Locker, s locker.Status) error {
	return l.Release(s.Key, locker.Handle{Fence: s.Fence}, locker.ReleaseOptions{})
}
