package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const distantRoundTrip = 200 * time.Millisecond

// distantStore is a sidecar whose store is far away, and the outcome of its requests.
type distantStore struct {
	name               string
	sidecar            *process
	requested, granted atomic.Int64
}

// distant holds locks for one TTL while 16 clients acquire and release free ones. The
// sidecars mostly wait for the network, so both stores are measured at once.
func distant(r *runner) (results []result) {
	_, etcdAddrs := r.startEtcd()
	stores := []*distantStore{
		{name: "Redis", sidecar: r.startSidecars(1, r.delayed(r.startRedis().addr))[0]},
		{name: "etcd", sidecar: r.startSidecars(1, "", "LOCKSIDECAR_ETCD_ADDRS="+r.delayed(etcdAddrs))[0]},
	}
	locks := r.scaled(200)
	for _, s := range stores {
		r.acquireMany(s.sidecar, locks)
	}

	ctx, cancel := context.WithTimeout(r.ctx, r.heldTTL())
	defer cancel()
	var clients sync.WaitGroup
	for _, s := range stores {
		for range 16 {
			c := r.dial(s.sidecar.addr)
			clients.Go(func() { s.cycleFreeLocks(ctx, c) })
		}
	}
	clients.Wait()

	for _, s := range stores {
		requested := s.requested.Load()
		results = append(results, result{
			name: s.name + " 200 ms away: held locks lost", unit: "locks",
			value: float64(locks - s.sidecar.heldLocks()), detail: fmt.Sprint("of ", locks),
		}, result{
			name: s.name + " 200 ms away: free locks granted", unit: "%",
			value: 100 * float64(s.granted.Load()) / float64(requested), detail: fmt.Sprint("of ", requested),
		})
	}
	return results
}

func (s *distantStore) cycleFreeLocks(ctx context.Context, c *conn) {
	for ctx.Err() == nil {
		path := fmt.Sprint("/locks/free-", s.requested.Add(1))
		if c.do(request("POST", path, ""), "201") == nil {
			s.granted.Add(1)
			_ = c.do(request("DELETE", path, ""), "204") // the sidecar retries a failed release
		}
	}
}

// delayed starts a proxy that adds distantRoundTrip for each of the comma-separated
// addresses, and returns the proxies' addresses.
func (r *runner) delayed(addrs string) string {
	var proxies []string
	for addr := range strings.SplitSeq(addrs, ",") {
		proxies = append(proxies, r.startDelayProxy(addr, distantRoundTrip).addr)
	}
	return strings.Join(proxies, ",")
}
