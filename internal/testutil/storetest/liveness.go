package storetest

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// livenessCases cover claims that must not wait without cause.
var livenessCases = []testCase{
	{"only a live writer keeps readers out", func(t *test) {
		behindWriter := func(key store.Key, process int) (writer, reader store.Claim) {
			t.wantGranted(t.claim(0, store.ClaimSpec{Key: key, Limit: store.Shared, TTL: longTTL + t.recovery()}))
			writer = t.claim(process, store.ClaimSpec{Key: key, Waits: true})
			t.wantRefused(writer)
			reader = t.claim(2, store.ClaimSpec{Key: key, Limit: store.Shared, Waits: true})
			t.wantRefused(reader)
			return writer, reader
		}
		liveWriter, excluded := behindWriter("live", 0)
		_, admitted := behindWriter("dead", 1)
		t.abandon(1)

		pollLive := func() {
			t.wantRefused(liveWriter)
			t.wantRefused(excluded)
		}
		t.within(t.recovery(), "the reader behind the dead writer", func() bool {
			pollLive()
			return t.acquire(admitted).Fence > 0
		})
		pollLive()
	}},
	{"waiters behind a holder that need not renew enter the queue", func(t *test) {
		const ttl = 3 * time.Second
		untested := []store.Renewals{store.NoRenewals, store.ManualRenewals}
		round := 0

		// A stall can end the lock, or make a store postpone the waiters, so allow some retries.
		t.within(t.recovery(), "a queue of two", func() bool {
			round++
			keyFor := func(r store.Renewals) store.Key { return store.Key(fmt.Sprint(r, round)) }
			for _, r := range untested {
				t.wantGranted(t.claim(0, store.ClaimSpec{Key: keyFor(r), TTL: ttl, Renewals: r}))
			}
			time.Sleep(ttl/2 + ttl/30) // a scheduled renewal would be late by now

			untested = slices.DeleteFunc(untested, func(r store.Renewals) bool {
				t.acquire(t.claim(1, store.ClaimSpec{Key: keyFor(r), Waits: true}))
				t.acquire(t.claim(2, store.ClaimSpec{Key: keyFor(r), Waits: true}))
				return t.inspect(keyFor(r)).QueueLength == 2
			})
			return len(untested) == 0
		})
	}},
	{"many readers of one process are granted without a poll", func(t *test) {
		const readers = 40
		var waiting, granted sync.Map // claims, by token
		var accepting sync.WaitGroup
		t.Cleanup(accepting.Wait)
		accept := func(_ store.Key, token store.Token) {
			if c, ok := waiting.Load(token); ok {
				accepting.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), maxStall)
					defer cancel()
					if result, _ := c.(store.Claim).Acquire(ctx, 0); result.Fence > 0 {
						granted.Store(token, c)
					}
				})
			}
		}
		t.background(func(ctx context.Context) {
			t.Stores[1].Listen(ctx, store.EventHandler{Offered: accept, Revalidate: func(string) {}})
		})

		// Notifications are lost until the subscription is ready, so allow some retries.
		for round := range 10 {
			key := store.Key(fmt.Sprint("round/", round))
			writer := t.claim(0, store.ClaimSpec{Key: key})
			t.wantGranted(writer)
			var claims []store.Claim
			for range readers {
				c := t.claim(1, store.ClaimSpec{Key: key, Limit: store.Shared, Waits: true})
				t.wantRefused(c)
				waiting.Store(c.Token(), c)
				claims = append(claims, c)
			}

			t.release(writer, 0, nil)
			if verify.Poll(offerTimeout, pollInterval, func() bool { return containsAll(&granted, claims) }) {
				return
			}
		}
		t.Error("some readers were not granted, want all")
	}},
}
