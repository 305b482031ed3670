package robustness

import (
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/stores"
)

// storeKind is a store with the faults that its servers can have, and its scenarios in CI.
type storeKind struct {
	*stores.Kind

	start  func(*testing.T, scenario) *deployment
	faults []fault

	rateLimited bool // a sidecar refuses more than 10 acquisitions per second, after a burst of 100

	seeds   []uint64 // of TestRobustness; together they inject every fault
	jobSeed uint64   // of TestScheduledJobs; on Redis, etcd and ZooKeeper, it kills the master or leader
	oddSeed uint64   // of TestMixedVersions and -one-seed, so that it combines faults

	isolation []fault      // of TestIsolation
	liveness  []timedFault // of TestLiveness

	dataLosses      []fault  // of TestDataLoss
	fixedDataLosses []string // the names of those that run without a soak
}

// seedsPerStore is the length of storeKind.seeds.
const seedsPerStore = 6

var storeKinds = stores.Table[storeKind]{
	stores.Single: {
		start: startSingle, faults: singleFaults,
		seeds: []uint64{69, 87, 175, 226, 229, 231}, jobSeed: 5, oddSeed: 69,
		isolation:  []fault{longQueueFault},
		dataLosses: serverDataLosses, fixedDataLosses: []string{"restart-from-snapshot", "evict"},
	},
	stores.Sentinel: {
		start: startSentinel, faults: sentinelFaults,
		seeds: []uint64{32, 47, 61, 99, 205, 274}, jobSeed: 1, oddSeed: 47,
		isolation:  []fault{longQueueFault},
		dataLosses: sentinelDataLosses, fixedDataLosses: []string{"evict", "promote-stale-replica"},
	},
	stores.Cluster: {
		start: startCluster, faults: clusterFaults,
		seeds: []uint64{86, 206, 213, 263, 273, 287}, jobSeed: 8, oddSeed: 213,
		isolation:  []fault{longQueueFault, hungShardFault},
		dataLosses: clusterDataLosses, fixedDataLosses: []string{"restart-empty", "evict", "promote-stale-replica"},
	},
	stores.Redlock: {
		start: startRedlock, faults: redlockFaults,
		seeds: []uint64{23, 36, 95, 175, 182, 189}, jobSeed: 4, oddSeed: 23,
		isolation:  []fault{longQueueFault},
		dataLosses: serverDataLosses, fixedDataLosses: []string{"flush", "evict"},
	},
	stores.Etcd: {
		start: startEtcd, faults: etcdFaults,
		seeds: []uint64{12, 21, 99, 247, 288, 1202}, jobSeed: 4, oddSeed: 21,
		isolation: []fault{longQueueFault},
	},
	stores.Postgres: {
		start: startPostgres, faults: postgresFaults,
		seeds: []uint64{2, 5, 8, 13, 18, 237}, jobSeed: 1, oddSeed: 237,
		isolation: []fault{longQueueFault},
		liveness:  postgresLivenessFaults,
	},
	stores.PgBouncer: {
		start: startPgBouncer, faults: postgresFaults,
		seeds:    []uint64{21},
		liveness: pgBouncerLivenessFaults,
	},
	stores.Kubernetes: {
		start: startKubernetes, faults: kubernetesFaults, rateLimited: true,
		seeds: []uint64{2, 7, 8, 13, 15, 10309}, jobSeed: 1, oddSeed: 10309,
		isolation: []fault{rateLimitedQueueFault},
		liveness:  kubernetesLivenessFaults,
	},
	stores.ZooKeeper: {
		start: startZooKeeper, faults: zooKeeperFaults,
		seeds: []uint64{9, 68, 86, 115, 133, 204}, jobSeed: 39, oddSeed: 133,
		isolation: []fault{zooKeeperQueueFault},
		liveness:  zooKeeperLivenessFaults,
	},
}

// exceptPooler leaves PgBouncer three scenarios: one seed, and the two in which it must find
// its server again.
var exceptPooler = stores.Skip("it has the statements of a direct connection", stores.PgBouncer)

func storeKindOf(kind *stores.Kind) storeKind {
	row := storeKinds[kind]
	row.Kind = kind
	return row
}
