package main

import (
	"bytes"
	"context"
	"fmt"
	"net"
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
		listener := must(net.Listen("tcp", "127.0.0.1:0"))
		context.AfterFunc(r.ctx, func() { _ = listener.Close() })
		go serveDelayed(listener, addr)
		proxies = append(proxies, listener.Addr().String())
	}
	return strings.Join(proxies, ",")
}

func serveDelayed(listener net.Listener, addr string) {
	for {
		client, err := listener.Accept()
		if err != nil {
			return
		}

		go func() {
			time.Sleep(distantRoundTrip) // the TCP handshake
			server, err := net.Dial("tcp", addr)
			if err != nil {
				_ = client.Close()
				return
			}
			go copyDelayed(server, client)
			copyDelayed(client, server)
		}()
	}
}

// copyDelayed forwards data after half a round trip, without limiting the bandwidth.
func copyDelayed(to, from net.Conn) {
	type packet struct {
		data []byte
		due  time.Time
	}
	packets := make(chan packet, 4096)
	defer close(packets)

	go func() {
		for p := range packets {
			time.Sleep(time.Until(p.due))
			_, _ = to.Write(p.data) // the opposite direction notices a failure
		}
		_ = to.Close()
	}()

	buffer := make([]byte, 32<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		packets <- packet{bytes.Clone(buffer[:n]), time.Now().Add(distantRoundTrip / 2)}
	}
}
