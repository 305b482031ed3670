package main

import (
	"fmt"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/stores"
)

// growthTTL is the TTL of the locks whose cost is measured. The clients stay for that
// long, which is three renewals of a holder and one poll of a waiter.
const growthTTL = 15 * time.Second

// load is a number of clients of one key.
type load struct {
	name    string
	clients int     // the smaller of the two numbers
	target  float64 // for the cost of ten times as many, or 0

	// arrive starts the clients, and returns a function that makes them leave.
	arrive func(r *runner, d deployment, clients int) (leave func())
}

var (
	waiterLoad = load{"waiters", 200, maxGrowth, waitersEvery(time.Millisecond, true)}
	holderLoad = load{"shared holders", 100, 0, arriveAsHolders}

	// A record lists at most 4 writers and 16 readers of each sidecar, and a write costs less until
	// it is full. Like waiterLoad, this is five times what it lists. It has no readers, because
	// 2,000 waiters would take too long: a sidecar accepts 10 per second after the first 100.
	leaseWaiterLoad = load{"waiters", 40, maxGrowth, waitersEvery(30*time.Millisecond, false)}
)

func growth(r *runner) []result {
	return r.measureGrowth(withoutRecords, []load{waiterLoad, holderLoad}, 4*r.interval())
}

func postgresGrowth(r *runner) []result {
	return r.measureGrowth([]storeKind{storeKinds[stores.Postgres]}, []load{waiterLoad}, 4*r.interval())
}

func zooKeeperGrowth(r *runner) []result {
	return r.measureGrowth([]storeKind{storeKinds[stores.ZooKeeper]}, []load{waiterLoad}, 4*r.interval())
}

// kubernetesGrowth observes the idle API server for longer, because it has work every 10 s.
func kubernetesGrowth(r *runner) []result {
	return r.measureGrowth([]storeKind{storeKinds[stores.Kubernetes]}, []load{leaseWaiterLoad}, 10*r.interval())
}

// trial is a load on its own deployment.
type trial struct {
	deployment
	load
	leave       func()
	idle, usage storeUsage
}

// measureGrowth measures what the clients of one key cost the store, from their arrival until
// the last release. The trials arrive and leave in turn, and share the time between.
func (r *runner) measureGrowth(kinds []storeKind, loads []load, idleTime time.Duration) (results []result) {
	var trials []*trial
	for _, store := range kinds {
		for _, small := range loads {
			small.clients = r.scaled(small.clients)
			large := small
			large.clients *= 10

			for _, l := range []load{small, large} {
				d := r.deploy(store)
				if store.jvm {
					r.warmUp(r.contendingWorkers(d.sidecars, "warm-up", 8))
				}
				trials = append(trials, &trial{deployment: d, load: l})
			}
		}
	}

	// The first clients make the sidecars connect and load their scripts.
	for _, t := range trials {
		leave := t.arrive(r, t.deployment, 4)
		leave()
	}
	time.Sleep(r.interval())
	for i, idle := range usageDuring(trials, idleTime) {
		trials[i].idle = idle
	}

	for _, t := range trials {
		meter := t.startUsageMeter()
		t.leave = t.arrive(r, t.deployment, t.clients)
		t.usage = meter()
	}
	for i, staying := range usageDuring(trials, growthTTL) {
		trials[i].usage = trials[i].usage.plus(staying)
	}
	for _, t := range trials {
		meter := t.startUsageMeter()
		t.leave()
		t.usage = t.usage.plus(meter()).above(t.idle)
	}

	for _, store := range kinds {
		for range loads {
			results = append(results, growthResults(store.name, trials[0], trials[1])...)
			trials = trials[2:]
		}
	}
	return results
}

func usageDuring(trials []*trial, duration time.Duration) (usage []storeUsage) {
	var meters []func() storeUsage
	for _, t := range trials {
		meters = append(meters, t.startUsageMeter())
	}
	time.Sleep(duration)
	for _, meter := range meters {
		usage = append(usage, meter())
	}
	return usage
}

func growthResults(store string, small, large *trial) []result {
	row := func(measure, format string, smallValue, largeValue float64) result {
		return result{
			name:     fmt.Sprintf("%s, %d %s of one key: store %s", store, large.clients, large.name, measure),
			unit:     "×",
			value:    largeValue / smallValue,
			detail:   fmt.Sprintf(format, largeValue),
			baseline: fmt.Sprintf("%d %s: "+format, small.clients, small.name, smallValue),
			highest:  large.target,
		}
	}

	results := []result{
		row("traffic", "%.2f MB", small.usage.bytes/1e6, large.usage.bytes/1e6),
		row("CPU", "%.0f ms", small.usage.cpuSeconds*1e3, large.usage.cpuSeconds*1e3),
	}
	if large.walBytes != nil {
		results = append(results, row("WAL", "%.2f MB", small.usage.walBytes/1e6, large.usage.walBytes/1e6))
	}
	return results
}

func waitersEvery(interval time.Duration, readers bool) func(*runner, deployment, int) func() {
	return func(r *runner, d deployment, clients int) func() {
		return r.arriveAsWaiters(d, clients, interval, readers)
	}
}

// arriveAsWaiters queues writers, and perhaps as many readers, behind a holder. They leave by being served.
func (r *runner) arriveAsWaiters(d deployment, clients int, interval time.Duration, readers bool) (leave func()) {
	release := r.holdLock(d.sidecars[0], "queue")

	served := make(chan error, clients)
	for i := range clients {
		owner := fmt.Sprint("owner=w", i)
		form := fmt.Sprintf("%s&wait=4m&ttl=%v&shared=%t", owner, growthTTL, readers && i%4 >= 2)
		waiter := httpWorker{r.dial(d.sidecars[i%2].addr), request("POST", "/locks/queue", form), request("DELETE", "/locks/queue?"+owner, "")}
		go func() { served <- acquireAndRelease(waiter) }()
		time.Sleep(interval)
	}
	r.awaitQueue(d.sidecars[0], "queue", clients, func() int { return len(served) })

	return func() {
		release()
		for range clients {
			check(<-served)
		}
	}
}

func acquireAndRelease(w worker) error {
	if err := w.Acquire(); err != nil {
		return err
	}
	return w.Release()
}

func arriveAsHolders(r *runner, d deployment, clients int) (leave func()) {
	sendForEach := func(method, query, want string) {
		connections := []*conn{r.dial(d.sidecars[0].addr), r.dial(d.sidecars[1].addr)}
		for i := range clients {
			check(connections[i%2].do(request(method, fmt.Sprintf("/locks/readers?owner=w%d%s", i, query), ""), want))
		}
	}

	sendForEach("POST", "&shared=true&ttl="+growthTTL.String(), "201")
	return func() { sendForEach("DELETE", "", "204") }
}
