package httpapi

import (
	"context"
	"reflect"
	"sync"
	"time"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/base/retry"
	"github.com/locksidecar/locksidecar/internal/store"
)

// minReadInterval bounds the read rate of a key whose holders change rapidly.
const minReadInterval = 25 * time.Millisecond

// inspectInterval is how often a key that stays available is inspected. Unlike a read of its
// holders, that is never served from a cache.
const inspectInterval = 10 * time.Second

// HolderSource is the store, as described by [store.HolderReader]. Its reads apply a timeout.
type HolderSource interface {
	Inspect(ctx context.Context, key store.Key) (store.LockInfo, error)
	Holders(ctx context.Context, key store.Key) ([]store.Grant, error)
	WatchHolders(ctx context.Context, key store.Key, changed func())
}

// holdersHub follows the keys that have subscribers. All subscribers of a key share one store
// watch and one read loop, so the load on the store depends only on the number of keys.
type holdersHub struct {
	source HolderSource

	mu     sync.Mutex
	topics map[store.Key]*topic
}

// topic is one followed key. The holdersHub's mutex guards it.
type topic struct {
	subscribers map[chan *api.Holders]struct{}
	latest      *api.Holders // nil until the first read has finished
	stop        context.CancelFunc
}

// newHoldersHub returns a holdersHub. It runs goroutines only while it has subscribers.
func newHoldersHub(source HolderSource) *holdersHub {
	return &holdersHub{source: source, topics: make(map[store.Key]*topic)}
}

// Subscribe returns a channel that receives a key's current holders and then each
// change. A slow subscriber skips to the latest value, which it must not modify. The
// caller must call unsubscribe once.
func (h *holdersHub) Subscribe(key store.Key) (updates <-chan *api.Holders, unsubscribe func()) {
	h.mu.Lock()
	defer h.mu.Unlock()

	t := h.topics[key]
	if t == nil {
		ctx, stop := context.WithCancel(context.Background())
		t = &topic{subscribers: make(map[chan *api.Holders]struct{}), stop: stop}
		h.topics[key] = t
		go h.follow(ctx, key, t)
	}

	subscriber := make(chan *api.Holders, 1)
	t.subscribers[subscriber] = struct{}{}
	if t.latest != nil {
		subscriber <- t.latest
	}
	return subscriber, func() { h.unsubscribe(key, subscriber) }
}

func (h *holdersHub) unsubscribe(key store.Key, subscriber chan *api.Holders) {
	h.mu.Lock()
	defer h.mu.Unlock()

	t := h.topics[key]
	delete(t.subscribers, subscriber)
	if len(t.subscribers) == 0 {
		t.stop()
		delete(h.topics, key)
	}
}

// follow reads a key after each notification, when a holder's TTL ends, and at the poll
// interval, until ctx is done.
func (h *holdersHub) follow(ctx context.Context, key store.Key, t *topic) {
	notified := make(chan struct{}, 1)
	go h.source.WatchHolders(ctx, key, func() {
		select {
		case notified <- struct{}{}:
		default:
		}
	})

	var availableAt time.Time // of the last inspection; zero if the key has been unavailable since
	for ctx.Err() == nil {
		grants, err := h.source.Holders(context.WithoutCancel(ctx), key)
		holders := describeHolders(key, grants, err)
		switch {
		case holders.State != store.LockFree:
			availableAt = time.Time{}
		case time.Since(availableAt) >= inspectInterval:
			if !explainHolders(context.WithoutCancel(ctx), h.source, holders) {
				availableAt = time.Now()
			}
		}
		h.publish(t, holders)

		delay := store.WatchPollInterval
		for _, grant := range grants {
			if grant.ExpiresIn > 0 {
				delay = min(delay, grant.ExpiresIn)
			}
		}
		retry.Sleep(ctx, minReadInterval)
		retry.SleepOrWake(ctx, delay-minReadInterval, notified)
	}
}

// publish sends the holders to all subscribers, unless nothing has changed.
func (h *holdersHub) publish(t *topic, holders *api.Holders) {
	h.mu.Lock()
	defer h.mu.Unlock()

	if reflect.DeepEqual(holders, t.latest) {
		return
	}

	t.latest = holders
	for subscriber := range t.subscribers {
		select {
		case <-subscriber: // replace the value that it has not received
		default:
		}
		subscriber <- holders
	}
}
