package main

import (
	"context"
	"path/filepath"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/redis/go-redis/v9"

	"github.com/locksidecar/locksidecar/internal/testutil/postgrestest"
)

// networkDelay is what a network within a data center adds to a round trip.
const networkDelay = 500 * time.Microsecond

// startDelayProxy starts a proxy that holds the data of each round trip for the given time.
func (r *runner) startDelayProxy(server string, roundTrip time.Duration) *process {
	binary := filepath.Join(r.dir, "delayproxy")
	r.run("go", "build", "-o", binary, "./delayproxy")

	// With a second thread, the proxy would take more CPU time from what is measured.
	p := &process{addr: freeAddr(), admin: freeAddr()}
	return r.start(p, []string{"GOMAXPROCS=1"}, binary, "-listen", p.addr, "-admin", p.admin, "-server", server, "-round-trip", roundTrip.String())
}

// pinger connects to a store, and returns a function that makes one round trip.
type pinger func(addr string) (ping func() error)

func (r *runner) redisPinger(addr string) func() error {
	rdb := redis.NewClient(&redis.Options{Addr: addr})
	context.AfterFunc(r.ctx, func() { _ = rdb.Close() })
	return func() error { return rdb.Ping(r.ctx).Err() }
}

func (r *runner) postgresPinger(addr string) func() error {
	conn := must(pgx.Connect(r.ctx, postgrestest.URL(addr)))
	r.owner().Cleanup(func() { _ = conn.Close(context.Background()) })
	return func() error { return conn.Ping(r.ctx) }
}

// network is a proxy that adds networkDelay to each round trip to a store.
type network struct {
	*process
	direct, proxied func() error // one round trip
}

// startNetwork corrects the proxy's setting by the measured delay, because forwarding and
// waking up take time too.
func (r *runner) startNetwork(server string, connect pinger) network {
	const corrections = 2

	direct := connect(server)
	start := func(setting time.Duration) network {
		proxy := r.startDelayProxy(server, setting)
		return network{proxy, direct, connect(proxy.addr)}
	}

	setting := networkDelay
	n := start(setting)
	for range corrections {
		setting = max(0, setting+networkDelay-n.delay())
		n.kill()
		n = start(setting)
	}
	return n
}

// delay measures what the proxy adds to the median round trip.
func (n network) delay() time.Duration {
	const pings = 300

	p50 := func(ping func() error) float64 {
		times := make([]time.Duration, pings)
		for i := range times {
			start := time.Now()
			check(ping())
			times[i] = time.Since(start)
		}
		return percentile(times, 50)
	}
	return time.Duration(1e9 * (p50(n.proxied) - p50(n.direct)))
}

// delayResult measures the delay once more, as a row of the table.
func (n network) delayResult(name string) result {
	want := 1e3 * networkDelay.Seconds()
	row := result{name: name + ": measured delay per round trip", unit: "ms", value: 1e3 * n.delay().Seconds(), section: slowStore}
	return row.atLeast(want - maxDelayErrorMS).atMost(want + maxDelayErrorMS)
}
