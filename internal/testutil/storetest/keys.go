package storetest

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// keyCases cover keys that need escaping.
var keyCases = []testCase{
	{"a waiter for an unusual key is notified", func(t *test) {
		const key = "{a} b"

		var notified atomic.Bool
		ctx, cancel := context.WithCancel(t.Context())
		var listener sync.WaitGroup
		defer listener.Wait()
		defer cancel()
		listener.Go(func() {
			t.Stores[1].Listen(ctx, store.EventHandler{
				Offered:    func(offered store.Key, _ store.Token) { notified.Store(offered == key) },
				Revalidate: func(string) {},
			})
		})

		t.eventually("a notification", func() bool { // some are lost until the subscription is ready
			holder := t.claim(0, store.ClaimSpec{Key: key})
			t.wantGranted(holder)
			waiter := t.claim(1, store.ClaimSpec{Key: key, Waits: true})
			t.wantRefused(waiter)
			t.release(holder, 0, nil)

			received := verify.Poll(offerTimeout/4, pollInterval, notified.Load)
			t.wantGranted(waiter)
			t.release(waiter, 0, nil)
			return received
		})
	}},
}
