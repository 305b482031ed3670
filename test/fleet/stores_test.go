package fleet

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/locksidecar/locksidecar/internal/testutil/etcdtest"
	"github.com/locksidecar/locksidecar/internal/testutil/faultproxy"
	"github.com/locksidecar/locksidecar/internal/testutil/kubetest"
	"github.com/locksidecar/locksidecar/internal/testutil/postgrestest"
	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
)

// prepare starts what the scenarios of one store share.
var stores = []struct {
	name    string
	prepare func(*testing.T) storeKind
}{
	{"redis", func(*testing.T) storeKind { return startRedis }},
	{"redlock", func(*testing.T) storeKind { return startRedlock }},
	{"etcd", func(*testing.T) storeKind { return startEtcd }},
	{"postgres", func(*testing.T) storeKind { return startPostgres }},
	{"kubernetes", prepareKubernetes},
}

// storeKind starts an empty store that belongs to one test.
type storeKind func(*testing.T, layout) *store

// layout says how many servers a scenario needs. Redlock always has three.
type layout int

const (
	oneServer layout = iota
	severalServers
)

// store is a running store. Sidecars reach it through proxies.
type store struct {
	t        *testing.T
	settings []string // connect a sidecar to it
	links    []*link

	// slowDown makes every request take that long. A sidecar needs slowSettings to tolerate 5 s.
	slowDown     func(time.Duration)
	slowSettings []string

	// breakServer breaks the server that the only sidecar depends on most. Its connections stay open.
	breakServer func()

	// refuseNotifications returns a function that reports whether a sidecar has been refused.
	refuseNotifications func() (refused func() bool)

	// These are nil if the store has no such counter.
	durableWrites func() int
	walBytes      func() int
	leases        func() int // etcd's

	maxRecords int // keeps a sidecar within its rate limit; 0 if it has none
}

func startRedis(t *testing.T, _ layout) *store {
	s := startRedisServers(t, 1)
	s.slowSettings = []string{"STORE_TIMEOUT=12s"} // a new connection needs two requests
	return s
}

func startRedlock(t *testing.T, _ layout) *store {
	s := startRedisServers(t, 3)
	s.settings = append(s.settings, "REDIS_MODE=redlock", "REDIS_RESTART_GUARD=0s")
	s.slowSettings = []string{"STORE_TIMEOUT=24s"} // each server gets half
	return s
}

func startRedisServers(t *testing.T, count int) *store {
	s := &store{t: t}
	servers := redistest.Config{}.StartMany(t, count)
	for _, server := range servers {
		s.addLink(readAny, server.Addr())
	}
	s.settings = []string{"REDIS_ADDRS=" + strings.Join(s.addrs(), ",")}

	s.slowDown = func(delay time.Duration) {
		for _, l := range s.links {
			l.Set(faultproxy.Condition{RoundTrip: delay})
		}
	}
	s.breakServer = func() { servers[s.busiestLink()].Stop() }
	s.refuseNotifications = func() func() bool {
		for _, server := range servers {
			server.SetUser("default", "-subscribe")
		}
		return func() bool { return len(servers[0].Denied()) > 0 }
	}
	return s
}

func startEtcd(t *testing.T, layout layout) *store {
	s := &store{t: t}
	size := 1
	if layout == severalServers {
		size = 3
	}
	members := etcdtest.Start(t, size, "--unsafe-no-fsync")

	faults := &httpFaults{isWatch: func(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, "/Watch") }}
	for _, member := range members {
		s.addLink(readAny, startGRPCProxy(t, member.Addr(), faults.wrap))
	}
	s.settings = []string{"ETCD_ADDRS=" + strings.Join(s.addrs(), ",")}

	s.slowDown = faults.slowDown
	s.slowSettings = []string{"STORE_TIMEOUT=12s"}
	s.breakServer = func() { members[s.busiestLink()].CutOff() }
	s.refuseNotifications = faults.refuseWatches
	s.durableWrites = func() int { return int(members[0].Writes()) }
	s.leases = func() int { return countLeases(t, members[0].Addr()) }
	return s
}

func countLeases(t *testing.T, addr string) int {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{addr}})
	check(t, err)
	defer client.Close()

	response, err := client.Leases(t.Context())
	check(t, err)
	return len(response.Leases)
}

// startPostgres reaches one primary through one or two addresses, as with several poolers.
func startPostgres(t *testing.T, layout layout) *store {
	s := &store{t: t}
	server := postgrestest.Start(t, "max_connections=500", "autovacuum=off", "full_page_writes=off")

	var delay atomic.Int64
	var dropsListen, droppedListen atomic.Bool
	protocol := func(r *bufio.Reader) ([]byte, bool, error) {
		message, isRequest, err := readPostgres(r)
		if isRequest {
			time.Sleep(time.Duration(delay.Load()))
		}
		if dropsListen.Load() && strings.Contains(strings.ToUpper(string(message)), "LISTEN ") {
			droppedListen.Store(true)
			return nil, false, os.ErrPermission // closes the connection
		}
		return message, isRequest, err
	}
	s.addLink(protocol, server.Addr())
	if layout == severalServers {
		s.addLink(protocol, server.Addr())
	}
	s.settings = []string{"POSTGRES_URL=" + postgrestest.URL(s.addrs()...)}

	counter := func(sql string) func() int {
		return func() int {
			n, err := strconv.Atoi(server.Exec(sql))
			check(t, err)
			return n
		}
	}
	s.slowDown = func(d time.Duration) { delay.Store(int64(d)) }
	s.breakServer = func() { s.links[s.busiestLink()].Set(faultproxy.Condition{HoldRequests: true}) }
	s.refuseNotifications = func() func() bool {
		dropsListen.Store(true)
		return droppedListen.Load
	}
	s.durableWrites = counter("SELECT pg_snapshot_xmax(pg_current_snapshot())")
	s.walBytes = counter("SELECT pg_current_wal_insert_lsn() - '0/0'")
	return s
}

func prepareKubernetes(t *testing.T) storeKind {
	server := kubetest.Start(t)
	return func(t *testing.T, layout layout) *store { return startKubernetes(t, server, layout) }
}

// startKubernetes creates a namespace. Two proxies behind one address stand for two API servers.
func startKubernetes(t *testing.T, server *kubetest.Server, layout layout) *store {
	s := &store{t: t, maxRecords: 90}
	namespace := server.NewNamespace(t)
	upstream, certificate := replaceCA(t, filepath.Join(namespace.CredentialsDir, "ca.crt"))

	var writes atomic.Int64
	var hasLostEtcd atomic.Bool
	faults := &httpFaults{isWatch: func(r *http.Request) bool { return r.URL.Query().Has("watch") }}
	startServer := func(hangs *atomic.Bool) string {
		return startTLSProxy(t, server.URL, upstream, certificate, func(next http.Handler) http.Handler {
			return faults.wrap(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if hangs.Load() {
					<-r.Context().Done()
					return
				}
				if r.Method != http.MethodGet && strings.Contains(r.URL.Path, "/leases") && !r.URL.Query().Has("dryRun") {
					writes.Add(1)
				}
				next.ServeHTTP(w, r)
			}))
		})
	}
	service := s.addLink(readAny, startServer(&hasLostEtcd))
	for _, variable := range namespace.Env("https://" + service.Addr()) {
		s.settings = append(s.settings, strings.TrimPrefix(variable, "LOCKSIDECAR_"))
	}

	s.slowDown = faults.slowDown
	s.refuseNotifications = faults.refuseWatches
	s.durableWrites = func() int { return int(writes.Load()) }
	if layout == severalServers {
		s.breakServer = func() {
			service.SetUpstream(startServer(new(atomic.Bool)))
			hasLostEtcd.Store(true)
		}
	}
	return s
}

// replaceCA makes sidecars trust a new certificate. It returns that, and a configuration that
// trusts the previous CA.
func replaceCA(t *testing.T, path string) (previous *tls.Config, certificate tls.Certificate) {
	pem, err := os.ReadFile(path)
	check(t, err)
	previous = &tls.Config{RootCAs: x509.NewCertPool()}
	previous.RootCAs.AppendCertsFromPEM(pem)

	ca := redistest.NewCA(t)
	check(t, os.WriteFile(path, ca.CertPEM, 0o600))
	certificate, err = tls.X509KeyPair(ca.Issue(t))
	check(t, err)
	return previous, certificate
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
