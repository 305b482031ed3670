package main

import (
	"slices"

	"github.com/locksidecar/locksidecar/internal/testutil/postgrestest"
	"github.com/locksidecar/locksidecar/test/bench/peer"
)

// pythonOverNetwork compares the Python client with redis-py's Lock. The sidecar and redis-py
// reach Redis through the same proxy.
func pythonOverNetwork(r *runner) []result {
	store := r.startNetwork(r.startRedis().addr, r.redisPinger)
	sidecar := r.startSidecars(1, store.addr)[0]

	const name = "Python client, Redis 0.5 ms away"
	alone := interleave(r.rounds(9), r.pythonP50("library", sidecar), r.pythonP50("redis-py", store.process))
	return slices.Concat(
		[]result{
			store.delayResult(name),
			comparison{alone[0], alone[1]}.result(name+", acquire and release, p50", redisPy, seconds).atMost(maxNetworkLatency),
		},
		r.compareContended(name, redisPy, networkContention, r.pythonContend("library", sidecar), r.pythonContend("redis-py", store.process)),
	)
}

// goOverNetwork does the same for the Go client and redsync.
func goOverNetwork(r *runner) []result {
	store := r.startNetwork(r.startRedis().addr, r.redisPinger)
	library := r.libraryWorkers(r.startSidecars(1, store.addr), "library", contenders)
	redsync := peerWorkers(must(peer.WaitingRedsync([]string{store.addr})), "redsync", contenders)

	const name = "Go client, Redis 0.5 ms away"
	alone := r.compare(5, r.p50Of(library[:1]), r.p50Of(redsync[:1]))
	return slices.Concat(
		[]result{
			store.delayResult(name),
			alone.result(name+", acquire and release, p50", "redsync", seconds).atMost(maxNetworkLatency),
		},
		r.compareContended(name, "redsync", networkContention, r.contend(library), r.contend(redsync)),
	)
}

// postgresOverNetwork compares the Go client with a lock table and an advisory lock, on a
// server with slow commits.
func postgresOverNetwork(r *runner) []result {
	store := r.startNetwork(r.startPostgres(slowCommits...).Addr(), r.postgresPinger)
	url := postgrestest.URL(store.addr)
	handler := r.startBareHandlers(1, "lock-table", url)[0]
	library := r.libraryWorkers(r.startSidecars(1, "", postgresSetting(store.addr)), "library", contenders)
	advisory := peerWorkers(peer.AdvisoryLock(r.ctx, url), "advisory", contenders)

	const name = "Go client, PostgreSQL 0.5 ms away with 1 ms per commit"
	alone := interleave(r.rounds(5), r.p50Of(library[:1]), r.p50Of([]worker{r.rawWorker(handler, "table")}), r.p50Of(advisory[:1]))
	return slices.Concat(
		[]result{
			store.delayResult(name),
			comparison{alone[0], alone[1]}.result(name+", acquire and release, p50", lockTable, seconds).atMost(maxPostgresLatency),
			comparison{alone[0], alone[2]}.result(name+", acquire and release, p50", advisoryLock, seconds),
		},
		r.compareContended(name, advisoryLock, contentionTargets{}, r.contend(library), r.contend(advisory)),
	)
}
