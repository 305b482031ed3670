// Package stores is the table of stores for the suites that run the binary.
//
// A suite calls [Run], so it runs on every store unless it gives a reason to skip one. What a
// suite needs to know about each store, such as its faults, is in a [Table].
//
// To add a store, add a [Kind] to [All]. The tests then fail for each Table that lacks it.
package stores

import (
	"slices"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// Kind is one way to keep locks.
type Kind struct {
	Name           string // of its subtests; the robustness suite's seeds depend on it
	StoreKind      string // the value of config.Settings.StoreKind
	AddressSetting string // without the LOCKSIDECAR_ prefix
	Since          string // the first release that supports it, or empty if none does

	Semaphores bool // it supports limits above 1
	Records    bool // it uses the package store/record

	// Discovers means that sidecars learn further addresses from the servers, and so bypass
	// proxies that are in front of [Store.Addrs].
	Discovers bool

	start func(testing.TB, Options) *Store
}

// The memory store has no row, because sidecars cannot share it. sidecartest.Start uses it.
var (
	Single = &Kind{
		Name: "single", StoreKind: "single", AddressSetting: "REDIS_ADDRS", Since: "0.1.0",
		Semaphores: true, start: startSingle,
	}
	Sentinel = &Kind{
		Name: "sentinel", StoreKind: "sentinel", AddressSetting: "REDIS_ADDRS", Since: "0.1.0",
		Semaphores: true, Discovers: true, start: startSentinel,
	}
	Cluster = &Kind{
		Name: "cluster", StoreKind: "cluster", AddressSetting: "REDIS_ADDRS", Since: "0.1.0",
		Semaphores: true, Discovers: true, start: startCluster,
	}
	Redlock = &Kind{
		Name: "redlock", StoreKind: "redlock", AddressSetting: "REDIS_ADDRS", Since: "0.1.0",
		start: startRedlock,
	}
	Etcd = &Kind{
		Name: "etcd", StoreKind: "etcd", AddressSetting: "ETCD_ADDRS", Since: "0.2.0",
		Semaphores: true, start: startEtcd,
	}
	Postgres = &Kind{
		Name: "postgres", StoreKind: "postgres", AddressSetting: "POSTGRES_URL", Since: "0.4.0",
		Semaphores: true, Records: true, start: startPostgres,
	}
	PgBouncer = &Kind{
		Name: "pgbouncer", StoreKind: "postgres", AddressSetting: "POSTGRES_URL", Since: "0.4.0",
		Semaphores: true, Records: true, start: startPgBouncer,
	}
	Kubernetes = &Kind{
		Name: "kubernetes", StoreKind: "kubernetes", AddressSetting: "KUBERNETES_SERVER", Since: "0.4.0",
		Semaphores: true, Records: true, start: startKubernetes,
	}
	ZooKeeper = &Kind{
		Name: "zookeeper", StoreKind: "zookeeper", AddressSetting: "ZOOKEEPER_ADDRS", Since: "0.6.0",
		Semaphores: true, Records: true, start: startZooKeeper,
	}

	All = []*Kind{Single, Sentinel, Cluster, Redlock, Etcd, Postgres, PgBouncer, Kubernetes, ZooKeeper}
)

func (k *Kind) String() string { return k.Name }

// SupportedBy reports whether a release can use the store.
func (k *Kind) SupportedBy(release sidecartest.Release) bool {
	first := slices.IndexFunc(sidecartest.Releases, func(r sidecartest.Release) bool { return r.Version == k.Since })
	return first >= 0 && first <= slices.Index(sidecartest.Releases, release)
}

// Options ask for more than the cheapest deployment. A store ignores those that do not apply to it.
type Options struct {
	Replicated bool // etcd and ZooKeeper have three servers
	OwnServer  bool // PostgreSQL and ZooKeeper serve no other test, and write nothing by themselves
}

// Start starts an empty store whose locks no other test sees. PostgreSQL, Kubernetes and
// ZooKeeper need [Main].
func (k *Kind) Start(t testing.TB) *Store {
	t.Helper()
	return k.StartWith(t, Options{})
}

// StartWith is like [Kind.Start], with options.
func (k *Kind) StartWith(t testing.TB, options Options) *Store {
	t.Helper()
	verify.Slow(t)

	s := k.start(t, options)
	s.Kind = k
	return s
}
