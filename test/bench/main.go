// Command bench measures locksidecar and comparable libraries on one machine and
// prints a Markdown table. Run it in its directory; see README.md.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
)

// benchmark produces one or more rows of the table.
type benchmark struct {
	name     string
	measure  func(*runner) []result
	redlocks int // how often it calls startRedlock

	// onRequest benchmarks run only if -rows names them, so the manual does not have their rows.
	onRequest bool

	// Consecutive benchmarks with the same group run at the same time. They mostly wait, and
	// measure no latency.
	group string
}

var benchmarks = slices.Concat(
	[]benchmark{
		{name: "clients/python", measure: pythonClient},
		{name: "clients/go", measure: goClient},
		{name: "clients/advisory", measure: goClientOnPostgres},
		{name: "network/python", measure: pythonOverNetwork},
		{name: "network/go", measure: goOverNetwork},
		{name: "network/postgres", measure: postgresOverNetwork},
		{name: "latency", measure: latency},
		{name: "throughput", measure: throughput},
		{name: "contention", measure: contention},
		{name: "handover", measure: handover},
		{name: "redis-cpu", measure: redisCPU},
		{name: "semaphore", measure: semaphore},
		{name: "killed", measure: killed},
		{name: "release-on-exit/killed", measure: containerKilled},
		{name: "release-on-exit/cost", measure: releaseOnExitCost},
		{name: "redlock", measure: redlock, redlocks: 1},
		{name: "etcd", measure: etcd},
		{name: "postgres", measure: postgres},
		{name: "postgres-commit", measure: postgresCommit},
		{name: "kubernetes", measure: kubernetes},
		{name: "zookeeper", measure: zooKeeper},
		{name: "schedule/ticks", measure: scheduleTicks},
		{name: "schedule/attempts", measure: scheduleAttempts},

		{name: "previous/redis", measure: previousOnRedis, onRequest: true},
		{name: "previous/redlock", measure: previousOnRedlock, redlocks: 1, onRequest: true},
		{name: "previous/etcd", measure: previousOnEtcd, onRequest: true},
		{name: "previous/postgres", measure: previousOnPostgres, onRequest: true},
		{name: "previous/kubernetes", measure: previousOnKubernetes, onRequest: true},

		{name: "dead-waiters", measure: deadWaiters, redlocks: 1},
		{name: "growth", measure: growth, redlocks: 4},
		{name: "postgres-growth", measure: postgresGrowth},
		{name: "zookeeper-growth", measure: zooKeeperGrowth},

		{name: "kubernetes-growth", measure: kubernetesGrowth, group: "slow"},
		{name: "waiting", measure: waiting, group: "slow"},
		{name: "memory", measure: memory, group: "slow"},
		{name: "schedule/memory", measure: scheduleMemory, group: "slow"},
		{name: "distant", measure: distant, group: "slow"},
		{name: "etcd-held", measure: etcdHeld, group: "slow"},
		{name: "handover-traffic/postgres", measure: postgresHandoverTraffic, group: "slow"},
		{name: "handover-traffic/kubernetes", measure: kubernetesHandoverTraffic, group: "slow"},

		{name: "held", measure: held},
		{name: "sigterm", measure: sigterm},
		{name: "hung-shard", measure: hungShard},
	},
	onEach(withoutRecords, "burst", burst),
	onEach(allStores, "many-sidecars", manySidecars),
)

// onEach returns a benchmark for each store. measure must start its store once.
func onEach(kinds []storeKind, name string, measure func(*runner, storeKind) []result) (all []benchmark) {
	for _, store := range kinds {
		all = append(all, benchmark{
			name:     name + "/" + store.id,
			measure:  func(r *runner) []result { return measure(r, store) },
			redlocks: store.redlocks,
		})
	}
	return all
}

func main() {
	r := &runner{}
	rows := flag.String("rows", "", "comma-separated `names` to measure (default all but previous): "+benchmarkNames(benchmarks)+
		"; the part before a slash selects all names that begin with it")
	flag.BoolVar(&r.short, "short", false, "run each benchmark briefly, as a smoke test")
	flag.StringVar(&r.binary, "binary", "", "`path` of the locksidecar binary to measure (default: build the working tree)")
	flag.StringVar(&r.baseline, "baseline", "", "`path` of a locksidecar binary to compare with; the rows are then "+benchmarkNames(versionBenchmarks))
	flag.Parse()

	available := benchmarks
	if r.baseline != "" {
		available = versionBenchmarks
	}
	selected, err := selectBenchmarks(available, strings.FieldsFunc(*rows, func(c rune) bool { return c == ',' }))
	if err == nil {
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		context.AfterFunc(ctx, stop) // a second signal exits immediately
		err = r.printTable(ctx, selected, os.Stdout, os.Stderr)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// selectBenchmarks returns the named benchmarks, or the default ones if names is empty.
func selectBenchmarks(benchmarks []benchmark, names []string) (selected []benchmark, err error) {
	if len(names) == 0 {
		return slices.DeleteFunc(slices.Clone(benchmarks), func(b benchmark) bool { return b.onRequest }), nil
	}

	for _, name := range names {
		before := len(selected)
		for _, b := range benchmarks {
			if b.name == name || strings.HasPrefix(b.name, name+"/") {
				selected = append(selected, b)
			}
		}
		if len(selected) == before {
			return nil, fmt.Errorf("unknown row %q; choose from %s", name, benchmarkNames(benchmarks))
		}
	}
	return selected, nil
}

func benchmarkNames(benchmarks []benchmark) string {
	var names []string
	for _, b := range benchmarks {
		names = append(names, b.name)
	}
	return strings.Join(names, ", ")
}
