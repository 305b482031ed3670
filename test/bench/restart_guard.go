package main

import "fmt"

// endFirstPause gives a new server the marker that it would have long after its start. Sidecars
// then check the default restart guard as they always do, but need not wait 30 s for each server.
func (r *runner) endFirstPause(server *process, markerKey string) {
	runID := must(server.rdb.InfoMap(r.ctx, "server").Result())["Server"]["run_id"]
	check(server.rdb.Set(r.ctx, markerKey, runID+" 30000 1", 0).Err())
}

// restartGuardCost compares the default settings with a restart guard of 0s, on one server.
func restartGuardCost(r *runner) []result {
	store := r.startRedis()
	guarded := r.startSidecars(1, store.addr)[0]
	unguarded := r.startSidecars(1, store.addr, "LOCKSIDECAR_REDIS_RESTART_GUARD=0s")[0]

	measure := func(clients int) (throughput, cpu result) {
		const rounds = 31
		loadOf := func(sidecar *process) func() sample {
			workers := r.uncontendedWorkers(sidecar, clients)
			return func() sample { return r.runWorkers(store, workers, 0) }
		}
		samples := interleave(1+r.rounds(rounds), loadOf(guarded), loadOf(unguarded))
		guardedRounds, unguardedRounds := samples[0][1:], samples[1][1:] // the first round warms up

		perCycle := func(s sample) float64 { return s.redisUsage.cpu / float64(len(s.cycles)) }
		subject := fmt.Sprint(clients, " clients with the restart guard")
		return compareBy(sample.rate, guardedRounds, unguardedRounds).throughputResult("Throughput of "+subject, "without it"),
			compareBy(perCycle, guardedRounds, unguardedRounds).result("Redis CPU per cycle of "+subject, "without it", seconds)
	}

	throughput, cpu := measure(8)
	_, batchedCPU := measure(64)
	return []result{throughput.atLeast(minGuardThroughput), cpu.atMost(maxGuardCPU), batchedCPU.atMost(maxGuardCPU)}
}
