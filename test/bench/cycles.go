package main

import (
	"runtime"
	"strings"
	"time"
)

// interval returns the duration of one measurement.
func (r *runner) interval() time.Duration {
	if r.short || r.baseline != "" { // many short rounds cancel more noise
		return 400 * time.Millisecond
	}
	return time.Second
}

func (r *runner) rounds(n int) int {
	if r.short {
		return 1
	}
	return n
}

// compare measures locksidecar and a baseline in each round, after one warm-up
// round. The order alternates so that neither side benefits from going first.
func (r *runner) compare(rounds int, subject, baseline func() float64) (p comparison) {
	for round := range r.rounds(rounds) + 1 {
		var values [2]float64
		for i := range values {
			i = (i + round) % 2
			runtime.GC() // do not charge one side for the other's garbage
			values[i] = []func() float64{subject, baseline}[i]()
		}
		if round > 0 {
			p.subject = append(p.subject, values[0])
			p.baseline = append(p.baseline, values[1])
		}
	}
	return p
}

// p50Of returns a function that measures the median cycle time.
func (r *runner) p50Of(workers []worker) func() float64 {
	return func() float64 { return percentile(cycleTimes(r.runWorkers(nil, workers, 0).cycles), 50) }
}

// rateOf returns a function that measures cycles per second.
func (r *runner) rateOf(workers []worker) func() float64 {
	return func() float64 { return r.runWorkers(nil, workers, 0).rate() }
}

// startWithBareHandler returns workers for a sidecar and for a bare handler on one Redis.
func (r *runner) startWithBareHandler(n int) (subject, bare []worker) {
	store, sidecars := r.startRedisAndSidecars(1)
	handler := r.startBareHandlers(1, "", store.addr)[0] // first, since an unused connection times out
	return r.uncontendedWorkers(sidecars[0], n), r.uncontendedWorkers(handler, n)
}

func latency(r *runner) []result {
	subject, bare := r.startWithBareHandler(1)
	p := r.compare(9, r.p50Of(subject), r.p50Of(bare))
	return []result{p.result("Acquire and release, one client, p50", "bare handler", seconds)}
}

func throughput(r *runner) []result {
	subject, bare := r.startWithBareHandler(64)
	p := r.compare(9, r.rateOf(subject), r.rateOf(bare))
	return []result{p.result("Throughput, 64 clients on separate keys", "bare handler", rate)}
}

// redlockSettings disable the restart guard, which would block new servers for a minute.
var redlockSettings = []string{"LOCKSIDECAR_REDIS_MODE=redlock", "LOCKSIDECAR_REDIS_RESTART_GUARD=0s"}

func redlock(r *runner) []result {
	stores := []*process{r.startRedis(), r.startRedis(), r.startRedis()}
	addrs := []string{stores[0].addr, stores[1].addr, stores[2].addr}
	sidecars := r.startSidecars(4, strings.Join(addrs, ","), redlockSettings...)
	idle := r.startSidecars(1, strings.Join(addrs, ","), redlockSettings...)[0]
	bare := r.startBareHandlers(1, "redsync", strings.Join(addrs, ","))[0]

	// Connect for each measurement, since an unused connection times out.
	p50Over := func(server *process) func() float64 { return r.p50Of(r.uncontendedWorkers(server, 1)) }
	one := r.compare(5, p50Over(sidecars[0]), p50Over(bare))
	oneInProcess := r.compare(3, p50Over(sidecars[0]), r.p50Of(redsyncWorkers(addrs, 1)))

	subject := r.rateOf(r.uncontendedWorkers(sidecars[0], 64))
	many := r.compare(5, subject, r.rateOf(r.uncontendedWorkers(bare, 64)))
	manyInProcess := r.compare(3, subject, r.rateOf(redsyncWorkers(addrs, 64)))

	contenders := r.contendingWorkers(sidecars, "line", 32)
	var p50 []float64
	for range r.rounds(5) {
		p50 = append(p50, 1e3*percentile(handoverTimes(r.runContended(stores[0], contenders, hold).cycles), 50))
	}
	return []result{
		one.result("Redlock (3 servers), one client, p50", "redsync behind HTTP", seconds),
		oneInProcess.result("The same, against the library inside the client", "redsync", seconds),
		many.result("Redlock (3 servers), throughput, 64 clients on separate keys", "redsync behind HTTP", rate),
		manyInProcess.result("The same, against the library inside the client", "redsync", rate),
		{name: "Redlock (3 servers), handover among 32 workers, p50", unit: "ms", value: median(p50)},
		idle.idleMemory("Redlock, anonymous memory, idle"),
	}
}
