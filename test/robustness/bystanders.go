package robustness

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/retry"
	"github.com/locksidecar/locksidecar/test/robustness/history"
)

// startBystanders uses locks that have nothing to do with the other workloads, at every
// sidecar and on every shard.
func startBystanders(b *testbed) {
	for sidecar := range sidecarCount {
		for shard := range shards {
			op := operation{key: b.newKeyOnShard("bystander-held", shard), sidecar: sidecar, hold: patience}
			op.Terms = history.Terms{TTL: longTTL, Bound: shard == sidecar}
			b.spawn(500*time.Millisecond, func(*rand.Rand) {
				b.perform(op)
				retry.Sleep(b.active, 2*time.Second)
			})
		}
	}

	// Hand-overs start at a steady rate, even while earlier ones are stuck.
	b.spawn(400*time.Millisecond, func(r *rand.Rand) {
		holder := operation{key: b.newKey("bystander"), sidecar: r.IntN(sidecarCount), bystander: true}
		holder.TTL = longTTL
		holder.hold = pick(r, []time.Duration{300 * time.Millisecond, between(r, time.Second, longTTL)})

		waiter := operation{key: holder.key, sidecar: pickSidecar(r), bystander: true}
		waiter.Terms = history.Terms{TTL: longTTL, Wait: 2 * activeTime}

		holder.onGrant = func() { b.clients.Go(func() { b.perform(waiter) }) }
		b.clients.Go(func() { b.perform(holder) })
	})
}

// newKey returns a key that no client has used.
func (b *testbed) newKey(prefix string) string {
	return fmt.Sprint(prefix, "-", b.keyID.Add(1))
}

func (b *testbed) newKeyOnShard(prefix string, shard int) string {
	for {
		if key := b.newKey(prefix); shardOf(key) == shard {
			return key
		}
	}
}
