package compatibility

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/etcdtest"
	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
)

// storeKind is one of the systems that can keep the locks.
type storeKind struct {
	name  string
	needs feature
	start func(t *testing.T) (settings []string)

	// waiterTimeout is the longest time for which a release counts either of the first
	// two waiters as alive without a heartbeat.
	waiterTimeout time.Duration
}

var (
	onRedis      = storeKind{name: "redis", start: startRedis, waiterTimeout: 5 * time.Second}
	onRedlock    = storeKind{name: "redlock", start: startRedlock, waiterTimeout: 5 * time.Second}
	onEtcd       = storeKind{name: "etcd", needs: etcdStore, start: startEtcd, waiterTimeout: 5 * time.Second}
	onPostgres   = storeKind{name: "postgres", needs: recordStores, start: startPostgres, waiterTimeout: 35 * time.Second}
	onKubernetes = storeKind{name: "kubernetes", needs: recordStores, start: startKubernetes, waiterTimeout: 35 * time.Second}

	allStores       = []storeKind{onRedis, onRedlock, onEtcd, onPostgres, onKubernetes}
	semaphoreStores = []storeKind{onRedis, onEtcd, onPostgres, onKubernetes}
)

// store is an empty store that belongs to one test.
type store struct {
	storeKind
	settings []string // connect a sidecar to it
}

func (kind storeKind) open(t *testing.T) store {
	t.Helper()
	return store{kind, kind.start(t)}
}

// with returns the store's settings followed by others.
func (s store) with(settings ...string) []string { return slices.Concat(s.settings, settings) }

func startRedis(t *testing.T) []string {
	return []string{"REDIS_ADDRS=" + redistest.Start(t).Addr()}
}

func startRedlock(t *testing.T) []string {
	var addrs []string
	for range 3 {
		addrs = append(addrs, redistest.Start(t).Addr())
	}
	return []string{"REDIS_MODE=redlock", "REDIS_ADDRS=" + strings.Join(addrs, ","), "REDIS_RESTART_GUARD=0s"}
}

func startEtcd(t *testing.T) []string {
	return []string{"ETCD_ADDRS=" + etcdtest.Start(t, 1)[0].Addr()}
}

func startPostgres(t *testing.T) []string {
	return []string{"POSTGRES_URL=" + newDatabase(t).ownerURL()}
}

func startKubernetes(t *testing.T) []string { return newNamespace(t).settings() }
