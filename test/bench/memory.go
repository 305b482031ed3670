package main

import (
	"fmt"
	"slices"
	"time"
)

// idleMemory reports the memory of a sidecar that has had no client.
func (p *process) idleMemory(name string) result {
	time.Sleep(time.Until(p.since.Add(8 * time.Second))) // it returns its start-up memory after 5 s
	anonymous, rss := p.memoryMiB()
	return result{name: name, unit: "MiB", value: anonymous, detail: fmt.Sprintf("RSS %.2f MiB", rss), highest: maxIdleMiB, section: memoryUse}
}

func memory(r *runner) []result {
	store, sidecars := r.startRedisAndSidecars(2)
	waiters := sidecars[0]
	bound := sidecars[1]
	n := r.scaled(2000)

	idle := waiters.idleMemory("Redis, anonymous memory, idle")

	for i := range 20 {
		key := fmt.Sprint("held-", i)
		check(store.rdb.Set(r.ctx, "lock:"+key, "external holder", time.Hour).Err())
		r.startWaiting(r.contendingWorkers(sidecars[:1], key, n/20))
	}
	r.awaitWaiters(sidecars, n)
	for i := range n {
		check(r.dial(bound.addr).do(request("POST", fmt.Sprint("/locks/bound-", i), "bind=connection"), "201"))
	}

	// Garbage comes and goes with renewals and polls, so sample across several of them.
	perClient := make(map[*process][]float64)
	for range 30 {
		time.Sleep(r.interval())
		for _, sidecar := range sidecars {
			anonymous, _ := sidecar.memoryMiB()
			perClient[sidecar] = append(perClient[sidecar], 1024*(anonymous-idle.value)/float64(n))
		}
	}
	r.awaitWaiters(sidecars, n)
	if got := bound.heldLocks(); got != n {
		check(fmt.Errorf("%d of %d bound locks are held", got, n))
	}

	row := func(name string, samples []float64) result {
		return result{name: name, unit: "KiB", value: median(samples), detail: fmt.Sprintf("peak %.0f KiB", slices.Max(samples))}
	}
	return []result{
		idle,
		row("Anonymous memory per waiter, with 2,000", perClient[waiters]),
		row("Anonymous memory per bound lock, with 2,000", perClient[bound]),
	}
}
