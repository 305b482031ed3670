package main

import (
	"context"
	"fmt"
	"math"

	"github.com/jackc/pgx/v5"

	"github.com/locksidecar/locksidecar/internal/testutil/postgrestest"
)

// startPostgres starts a server whose commits wait for the disk. It has connections for 100 sidecars.
func (r *runner) startPostgres(settings ...string) *postgrestest.Server {
	return postgrestest.Start(r.owner(), append(settings, "fsync=on", "max_connections=400")...)
}

func postgresSetting(addr string) string { return "LOCKSIDECAR_POSTGRES_URL=" + postgrestest.URL(addr) }

func startPostgresBackend(r *runner) backend {
	server := r.startPostgres()
	proxy := r.startCountingProxy(server.Addr())

	// A new connection for each reading would add to the server's CPU time.
	admin := must(pgx.Connect(r.ctx, server.AdminURL()))
	r.owner().Cleanup(func() { _ = admin.Close(context.Background()) })

	return backend{
		settings:   []string{postgresSetting(server.Addr())},
		proxied:    []string{postgresSetting(proxy.addr)},
		bytes:      proxy.traffic,
		cpuSeconds: func() float64 { return cpuWithChildren(server.PID()) },
		walBytes: func() (position float64) {
			check(admin.QueryRow(r.ctx, "SELECT (pg_current_wal_insert_lsn() - '0/0')::float8").Scan(&position))
			return position
		},
	}
}

const (
	lockTable    = "INSERT and DELETE behind HTTP"
	advisoryLock = "pg_advisory_lock"
)

func postgres(r *runner) []result {
	server := r.startPostgres()
	sidecars := r.startSidecars(3, "", postgresSetting(server.Addr()))
	handlers := r.startBareHandlers(2, "lock-table", server.URL())

	one := r.compare(5, r.p50Of(r.uncontendedWorkers(sidecars[0], 1)), r.p50Of(r.uncontendedWorkers(handlers[0], 1)))
	inTurns := r.compare(5, r.p50Of([]worker{r.inTurns(sidecars[:2])}), r.p50Of([]worker{r.inTurns(handlers)}))

	// The proxy would add to the times above.
	proxy := r.startCountingProxy(server.Addr())
	counted := r.startSidecars(2, "", postgresSetting(proxy.addr))

	return []result{
		one.result("PostgreSQL, one client, p50", lockTable, seconds),
		inTurns.result("PostgreSQL, a key that another sidecar used last, p50", lockTable, seconds),
		{
			name:     "PostgreSQL, a key that another sidecar used last: round trips",
			section:  overhead,
			unit:     "per cycle",
			value:    r.roundTripsPerCycle(proxy, r.inTurns(counted)),
			baseline: fmt.Sprint("the same sidecar: ", r.roundTripsPerCycle(proxy, r.inTurns(counted[:1]))),
		},
		sidecars[2].idleMemory("PostgreSQL, anonymous memory, idle"),
	}
}

// slowCommits add 1 ms to each commit, as a network disk or a synchronous standby would.
var slowCommits = []string{"commit_delay=1000", "commit_siblings=0"}

func postgresCommit(r *runner) []result {
	server := r.startPostgres(slowCommits...)
	sidecars := r.startSidecars(1, "", postgresSetting(server.Addr()))
	handler := r.startBareHandlers(1, "lock-table", server.URL())[0]

	p50 := func(w worker) func() float64 { return r.p50Of([]worker{w}) }
	times := interleave(r.rounds(7), p50(r.libraryWorkers(sidecars, "bound", 1)[0]), p50(r.rawWorker(sidecars[0], "plain")), p50(r.rawWorker(handler, "table")))
	return []result{
		comparison{times[0], times[2]}.result("PostgreSQL with 1 ms per commit, bound cycle, p50", lockTable, seconds).atMost(maxPostgresLatency),
		comparison{times[1], times[2]}.result("PostgreSQL with 1 ms per commit, plain cycle, p50", lockTable, seconds),
	}
}

// roundTripsPerCycle returns the mean, rounded so that an occasional health check does not count.
func (r *runner) roundTripsPerCycle(proxy *countingProxy, w worker) float64 {
	run := func(cycles int) {
		for range cycles {
			check(acquireAndRelease(w))
		}
	}
	run(10) // the sidecars connect

	cycles := r.scaled(400)
	before := proxy.roundTrips.Load()
	run(cycles)
	return math.Round(10*float64(proxy.roundTrips.Load()-before)/float64(cycles)) / 10
}

// rotation is a worker that uses the next of its workers for each cycle.
type rotation struct {
	workers []worker
	cycles  int
}

// inTurns returns a worker that locks one key through each of the servers in turn.
func (r *runner) inTurns(servers []*process) worker {
	w := new(rotation)
	for _, server := range servers {
		w.workers = append(w.workers, r.uncontendedWorkers(server, 1)...)
	}
	return w
}

func (w *rotation) current() worker { return w.workers[w.cycles%len(w.workers)] }

func (w *rotation) Acquire() error {
	w.cycles++
	return w.current().Acquire()
}

func (w *rotation) Release() error { return w.current().Release() }
