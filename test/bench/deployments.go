package main

import (
	"fmt"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// deployment is a store with two sidecars.
type deployment struct {
	servers  []*process
	sidecars []*process
}

// storeKind starts a deployment of one store.
type storeKind struct {
	name  string
	start func(*runner) deployment
}

var storeKinds = []storeKind{
	{"Redis", deployRedis},
	{"Redlock", deployRedlock},
	{"etcd", deployEtcd},
}

func deployRedis(r *runner) deployment {
	store, sidecars := r.startRedisAndSidecars(2)
	return deployment{[]*process{store}, sidecars}
}

func deployRedlock(r *runner) deployment {
	servers := []*process{r.startRedis(), r.startRedis(), r.startRedis()}
	return deployment{servers, r.startSidecars(2, joinAddrs(servers), redlockSettings...)}
}

func deployEtcd(r *runner) deployment {
	members, addrs := r.startEtcd()
	return deployment{members, r.startSidecars(2, "", "LOCKSIDECAR_ETCD_ADDRS="+addrs)}
}

func joinAddrs(servers []*process) string {
	var addrs []string
	for _, server := range servers {
		addrs = append(addrs, server.addr)
	}
	return strings.Join(addrs, ",")
}

// storeUsage is what a store's servers used together during a time.
type storeUsage struct {
	bytes, cpuSeconds float64 // the traffic is that of clients, in both directions
	duration          time.Duration
}

func (u storeUsage) plus(other storeUsage) storeUsage {
	return storeUsage{u.bytes + other.bytes, u.cpuSeconds + other.cpuSeconds, u.duration + other.duration}
}

// above subtracts what an idle store would have used in the same time.
func (u storeUsage) above(idle storeUsage) storeUsage {
	scale := u.duration.Seconds() / idle.duration.Seconds()
	return storeUsage{u.bytes - scale*idle.bytes, u.cpuSeconds - scale*idle.cpuSeconds, u.duration}
}

// startUsageMeter returns a function that reports a store's usage since. The CPU time
// excludes the requests that read the traffic.
func (r *runner) startUsageMeter(d deployment) func() storeUsage {
	bytes := r.traffic(d)
	cpu := d.cpuSeconds()
	start := time.Now()

	return func() storeUsage {
		usage := storeUsage{duration: time.Since(start), cpuSeconds: d.cpuSeconds() - cpu}
		usage.bytes = r.traffic(d) - bytes
		return usage
	}
}

func (r *runner) traffic(d deployment) (bytes float64) {
	for _, server := range d.servers {
		if server.rdb == nil {
			bytes += server.metric("etcd_network_client_grpc_received_bytes_total")
			bytes += server.metric("etcd_network_client_grpc_sent_bytes_total")
			continue
		}

		stats := must(server.rdb.InfoMap(r.ctx, "stats").Result())["Stats"]
		var received, sent float64
		must(fmt.Sscan(stats["total_net_input_bytes"]+" "+stats["total_net_output_bytes"], &received, &sent))
		bytes += received + sent
	}
	return bytes
}

// cpuSeconds reads the servers' CPU clocks, because /proc counts in steps of 10 ms.
func (d deployment) cpuSeconds() (total float64) {
	for _, server := range d.servers {
		clock := int32(^server.cmd.Process.Pid<<3 | 2) // as clock_getcpuclockid(3) computes it
		var used unix.Timespec
		check(unix.ClockGettime(clock, &used))
		total += time.Duration(used.Nano()).Seconds()
	}
	return total
}
