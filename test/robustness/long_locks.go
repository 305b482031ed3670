package robustness

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/retry"
	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
	"github.com/locksidecar/locksidecar/test/robustness/history"
)

const (
	longKeyPrefix = "long-ttl-"

	// beyondGuard is a TTL that outlasts the restart guard and the scenario.
	beyondGuard = 10 * time.Minute
)

// longHolders has one holder of each kind. Each runs at every sidecar.
var longHolders = []struct {
	name string
	operation
}{
	{"renewed", operation{Terms: history.Terms{TTL: beyondGuard}}},
	{"bound", operation{Terms: history.Terms{TTL: beyondGuard, Bound: true}}},
	{"unrenewed", operation{Terms: history.Terms{TTL: beyondGuard, NoRenew: true}}},
	{"patched", operation{Terms: history.Terms{TTL: longTTL}, patchTTL: beyondGuard}},
	{"extended", operation{Terms: history.Terms{TTL: longTTL, NoRenew: true}, patchTTL: beyondGuard}},
	{"exec", operation{Terms: history.Terms{TTL: beyondGuard, Exec: true}}},
}

// longLocksWorkload holds locks with TTLs above the restart guard on the servers that will lose
// their data. Only that loss lets their rivals succeed. For each kind of holder, regrants of them must.
func longLocksWorkload(loss step, regrants int) workload {
	w := workload{name: "long-locks", start: func(b *testbed) { b.startLongLocks(loss) }}
	for _, holder := range longHolders {
		w.expected = append(w.expected, expectLongLocks(longKeyPrefix+holder.name, holder.Terms, regrants)...)
	}
	return w
}

// startLongLocks returns when the store has all locks, so that no fault precedes one.
func (b *testbed) startLongLocks(loss step) {
	// A lock that no client has released stays for its TTL on the servers that kept their data.
	all := b.leftovers
	b.leftovers = func() []string {
		return slices.DeleteFunc(all(), func(name string) bool { return strings.HasPrefix(name, keyPrefix+longKeyPrefix) })
	}

	var holders []operation
	for _, kind := range longHolders {
		for sidecar := range sidecarCount {
			op := kind.operation
			op.key = b.newKeyOnShard(longKeyPrefix+kind.name, loss.choice%shards)
			op.sidecar = sidecar
			op.direct = op.Exec && (sidecar == recoveredSidecar || oneIn(b.random, 2)) // a restart would stop the command
			op.hold = b.restartGuard() + patience
			holders = append(holders, op)
			b.clients.Go(func() {
				poll(func() bool { return b.active.Err() != nil || b.perform(op).Token != 0 })
			})
		}
	}

	deadline := time.Now().Add(patience)
	for _, holder := range holders {
		lacks := func(server *redistest.Server) bool { return len(server.Keys(keyPrefix+holder.key)) == 0 }
		verify.Poll(time.Until(deadline), 250*time.Millisecond, func() bool { return !slices.ContainsFunc(b.losingServers(loss), lacks) })
	}
	for _, holder := range holders {
		b.spawnLongRival(holder)
	}
}

// spawnLongRival starts a client that tries a holder's lock at another sidecar until it succeeds.
func (b *testbed) spawnLongRival(holder operation) {
	sidecars := slices.DeleteFunc([]int{recoveredSidecar, connectedSidecar}, func(i int) bool { return i == holder.sidecar })
	r := rand.New(rand.NewPCG(b.random.Uint64(), 0))

	b.awaitedRegrants.Add(1)
	b.clients.Go(func() {
		defer b.awaitedRegrants.Add(-1)
		for retry.Sleep(b.active, between(r, time.Second, 3*time.Second)) {
			if b.perform(operation{key: holder.key, sidecar: pick(r, sidecars), Terms: history.Terms{TTL: longTTL}}).Token != 0 {
				return
			}
		}
	})
}
