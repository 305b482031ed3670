package main

import (
	"context"
	"errors"
	"strings"
	"syscall"
	"time"
)

const (
	redlockMode = "LOCKSIDECAR_REDIS_MODE=redlock"

	// restartGuard is the default in that mode. New servers grant no lock until it has passed.
	restartGuard = time.Minute
)

// pausedRedlock is three unused servers whose restart guard has begun. They are stopped with
// SIGSTOP, so that they take no CPU time from other benchmarks.
type pausedRedlock struct {
	servers   []*process
	guardEnds time.Time
}

// prepareRedlocks starts the servers of all benchmarks, so that the others run during the restart guard.
func (r *runner) prepareRedlocks(selected []benchmark) {
	count := 0
	for _, b := range selected {
		count += b.redlocks
	}

	ctx, cancel := context.WithTimeout(r.ctx, time.Minute)
	defer cancel()

	r.redlocks = make(chan pausedRedlock, count)
	defer close(r.redlocks)
	for range count {
		servers := []*process{r.startRedis(), r.startRedis(), r.startRedis()}

		// A sidecar's health check stores the beginning of the guard.
		sidecar := r.launchSidecar(r.binary, joinAddrs(servers), redlockMode)
		for _, server := range servers {
			for must(server.rdb.Exists(ctx, "lock:#guard").Result()) == 0 {
				time.Sleep(10 * time.Millisecond)
			}
		}
		sidecar.kill()

		for _, server := range servers {
			check(server.cmd.Process.Signal(syscall.SIGSTOP))
		}
		r.redlocks <- pausedRedlock{servers, time.Now().Add(restartGuard)}
	}
}

// startRedlock returns three servers whose restart guard has passed.
func (r *runner) startRedlock() []*process {
	paused, ok := <-r.redlocks
	if !ok {
		check(errors.New("no Redlock servers are left; raise redlocks in the list of benchmarks"))
	}

	r.running = append(r.running, paused.servers...)
	for _, server := range paused.servers {
		check(server.cmd.Process.Signal(syscall.SIGCONT))
	}

	select {
	case <-time.After(time.Until(paused.guardEnds)):
	case <-r.ctx.Done():
		check(r.ctx.Err())
	}
	return paused.servers
}

func redlock(r *runner) []result {
	servers := joinAddrs(r.startRedlock())
	addrs := strings.Split(servers, ",")
	sidecars := r.startSidecars(4, servers, redlockMode)
	idle := r.startSidecars(1, servers, redlockMode)[0]
	bare := r.startBareHandlers(1, "redsync", servers)[0]

	// Connect for each measurement, since an unused connection times out.
	p50Over := func(server *process) func() float64 { return r.p50Of(r.uncontendedWorkers(server, 1)) }
	one := r.compare(5, p50Over(sidecars[0]), p50Over(bare))
	oneInProcess := r.compare(3, p50Over(sidecars[0]), r.p50Of(redsyncWorkers(addrs, 1)))

	subject := r.rateOf(r.uncontendedWorkers(sidecars[0], 64))
	many := r.compare(5, subject, r.rateOf(r.uncontendedWorkers(bare, 64)))
	manyInProcess := r.compare(3, subject, r.rateOf(redsyncWorkers(addrs, 64)))

	handover := r.handoverOf(r.contendingWorkers(sidecars, "line", 32))
	var p50 []float64
	for range r.rounds(5) {
		p50 = append(p50, 1e3*handover())
	}
	return []result{
		one.result("Redlock (3 servers), one client, p50", "redsync behind HTTP", seconds),
		oneInProcess.result("The same, against the library inside the client", "redsync", seconds),
		many.throughputResult("Redlock (3 servers), throughput, 64 clients on separate keys", "redsync behind HTTP"),
		manyInProcess.throughputResult("The same, against the library inside the client", "redsync"),
		{name: "Redlock (3 servers), handover among 32 workers, p50", unit: "ms", value: median(p50), section: manyWaiters},
		idle.idleMemory("Redlock, anonymous memory, idle"),
	}
}
