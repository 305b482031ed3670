package robustness

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/faultproxy"
	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/stores"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
	"github.com/locksidecar/locksidecar/test/robustness/history"
)

// The faults of TestDataLoss. Each removes the locks that were granted before it.
var (
	serverDataLosses = []fault{
		dataLoss("restart-empty", nil, onLosingServers((*redistest.Server).Restart)),
		dataLoss("restart-from-snapshot", onLosingServers(saveSnapshot), onLosingServers((*redistest.Server).Restart)),
		dataLoss("flush", nil, onLosingServers(flush)),
		dataLoss("evict", nil, evictLocks),
	}
	sentinelDataLosses = append(slices.Clone(serverDataLosses), staleFailover(killMaster))
	clusterDataLosses  = append(slices.Clone(serverDataLosses), staleFailover(killShardMaster))
)

func dataLoss(name string, prepare, inject func(*testbed, step)) fault {
	return fault{name: name, impact: history.Outage, effect: history.LosesData, prepare: prepare, inject: inject}
}

// losingServers returns the master, one master of a Cluster, or a majority of Redlock's servers.
func (b *testbed) losingServers(s step) []*redistest.Server {
	switch b.store.Kind {
	case stores.Cluster:
		return []*redistest.Server{b.redis[s.choice%shards]}
	case stores.Redlock:
		spared := s.choice % len(b.redis)
		return slices.Concat(b.redis[:spared], b.redis[spared+1:])
	}
	return b.redis[:1]
}

func onLosingServers(action func(*redistest.Server)) func(*testbed, step) {
	return func(b *testbed, s step) {
		for _, server := range b.losingServers(s) {
			action(server)
		}
	}
}

func saveSnapshot(server *redistest.Server) { server.Do("SAVE") }

func flush(server *redistest.Server) { server.Do("FLUSHALL") }

// evictLocks spares the restart guard's marker, which has no TTL. Otherwise the eviction would
// look like a flush.
func evictLocks(b *testbed, s step) {
	for _, server := range b.losingServers(s) {
		server.Do("CONFIG", "SET", "maxmemory-policy", "volatile-lru")
		server.Do("CONFIG", "SET", "maxmemory", 1)
		verify.Eventually(b.t, "Redis has evicted the locks", func() bool {
			return len(server.Keys(keyPrefix+longKeyPrefix+"*")) == 0
		})
		server.Do("CONFIG", "SET", "maxmemory", 0)
	}
}

const cacheKeyPrefix = "beside-cache"

// fullCache follows an eviction. An application keeps the servers full, while clients that do not
// wait take locks on new keys. Only the evicted locks may be paused.
var fullCache = fault{
	name: "full-cache", impact: history.Outage, effect: history.LosesData, inject: fillCache,
	expected: expect(cacheKeyPrefix, history.Counts{history.Grants: 100}), // an outage lowers this to a tenth
}

func fillCache(b *testbed, s step) {
	const room, entries = 2_000_000, 100
	servers := b.losingServers(s)
	for _, server := range servers {
		var used int
		_, memory, _ := strings.Cut(fmt.Sprint(server.Do("INFO", "memory")), "used_memory:")
		_, _ = fmt.Sscanf(memory, "%d", &used)
		server.Do("CONFIG", "SET", "maxmemory", used+room)
		defer server.Do("CONFIG", "SET", "maxmemory", 0)
	}

	page := strings.Repeat("x", room/entries)
	write := func(count int) {
		for range count {
			key := b.newKey("cache:page")
			for _, server := range servers {
				_, _ = server.Try("SET", key, page, "EX", 60) // a full server can refuse it
			}
		}
	}

	write(2 * entries)
	for start := time.Now(); time.Since(start) < s.duration; time.Sleep(200 * time.Millisecond) {
		write(entries / 10)
		op := operation{key: b.newKey(cacheKeyPrefix), sidecar: connectedSidecar, Terms: history.Terms{TTL: longTTL}}
		b.clients.Go(func() { b.perform(op) })
	}
}

// staleFailover promotes a replica that has received no write of the workloads. The replica is
// paused meanwhile, because Sentinel promotes none that reports a long loss of its link.
func staleFailover(failOver func(*testbed, step)) fault {
	pair := func(b *testbed, s step) (master, replica *redistest.Server) {
		if b.cluster != nil {
			return b.redis[s.choice%shards], b.redis[s.choice%shards+shards]
		}
		return b.sentinel.Servers[0], b.sentinel.Servers[1]
	}

	prepare := func(b *testbed, s step) {
		master, replica := pair(b, s)
		master.AwaitReplicated(1) // the marker
		replica.Stop()
		master.Do("CLIENT", "KILL", "TYPE", "replica")
	}
	return dataLoss("promote-stale-replica", prepare, func(b *testbed, s step) {
		master, replica := pair(b, s)
		master.Kill()
		replica.Cont()
		failOver(b, s)
	})
}

// The part that each sidecar has in a scenario of TestDataLoss.
const (
	partitionedSidecar = iota // cannot learn of the loss, so only the validity stops its holders
	recoveredSidecar          // has taken its locks from the state directory
	connectedSidecar
)

// partitionUntilRegranted lasts until every long lock has a new holder. If one gets none, the check
// of the workload fails.
func partitionUntilRegranted(b *testbed, s step) {
	links := b.sidecars[s.sidecar].links
	setCondition(links, stalled)
	verify.Poll(b.restartGuard()+patience, 250*time.Millisecond, func() bool { return b.awaitedRegrants.Load() == 0 })
	cut(links)
	setCondition(links, faultproxy.Condition{})
}

// withoutRequests delays the requests of the connected sidecars during a fault. On Redlock, a renewal
// between the losses of two servers would restore the lock on the first, and so keep it.
func withoutRequests(inject func(*testbed, step)) func(*testbed, step) {
	return func(b *testbed, s step) {
		links := slices.Concat(b.sidecars[recoveredSidecar].links, b.sidecars[connectedSidecar].links)
		setCondition(links, faultproxy.Condition{HoldRequests: true})
		inject(b, s)
		setCondition(links, faultproxy.Condition{})
	}
}

// dataLossScenario derives a scenario with one loss of data, in which no sidecar sets the restart
// guard. A second restart of a sidecar falls into the guard's period.
func dataLossScenario(store storeKind, f fault, seed uint64) scenario {
	r := rand.New(rand.NewPCG(seed, uint64(crc32.ChecksumIEEE([]byte(store.Name+f.name)))))
	kill := []fault{faultNamed(sidecarFaults, "sigkill")}

	recovery := randomStep(r, kill, between(r, time.Second, 2*time.Second))
	recovery.sidecar = recoveredSidecar
	recovery.duration = 0

	partition := step{fault: faultNamed(networkFaults, "partition-sidecar"), sidecar: partitionedSidecar}
	partition.at = between(r, 4*time.Second, 6*time.Second)
	partition.inject = partitionUntilRegranted

	loss := randomStep(r, []fault{f}, partition.at+between(r, 100*time.Millisecond, time.Second))
	loss.delay = maxWatchInterval + time.Second // the clients must have seen their recovered locks
	regrants := sidecarCount
	switch store.Kind {
	case stores.Cluster:
		loss.affects = onChosenShard
	case stores.Redlock:
		loss.inject = withoutRequests(f.inject)

		// A sidecar that has reconnected to only one restarted server can restore a lock there, which
		// gives it a majority again. Only the partitioned sidecar is certain to lose its locks.
		if strings.HasPrefix(f.name, "restart-") {
			regrants = 1
		}
	}

	restart := randomStep(r, kill, 0)
	restart.sidecar = r.IntN(sidecarCount)
	restart.delay = between(r, 0, 15*time.Second)

	// On Cluster, each eviction pauses the whole master.
	steps := []step{recovery, loss, restart}
	if f.name == "evict" && store.Kind != stores.Cluster {
		steps = slices.Insert(steps, 2, step{fault: fullCache, choice: loss.choice, duration: 10 * time.Second})
	}

	return scenario{
		store:     store,
		seed:      seed,
		roundTrip: pick(r, []time.Duration{0, 0, 30, 100}) * time.Millisecond,
		options:   options{defaultGuard: true, noPersistence: true, stateDir: true},
		workloads: []workload{longLocksWorkload(loss, regrants), fewLocksWorkload, lightMixedWorkload},
		lanes:     [][]step{steps, {partition}},
	}
}
