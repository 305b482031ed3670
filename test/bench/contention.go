package main

import (
	"fmt"
	"slices"
	"time"
)

// hold is how long a worker holds the lock in the handover benchmarks.
const hold = time.Millisecond

// cycle is one acquisition and release. The worker holds the lock from granted
// until releasing.
type cycle struct {
	worker                                  int
	requested, granted, releasing, released time.Time
}

// sample contains the cycles of one round, excluding the warm-up.
type sample struct {
	cycles     []cycle
	duration   time.Duration
	redisUsage redisUsage // of the Redis server
}

func (p sample) rate() float64 { return float64(len(p.cycles)) / p.duration.Seconds() }

// p99Wait returns the 99th percentile of the times from a request to its grant.
func (p sample) p99Wait() float64 {
	var waits []time.Duration
	for _, c := range p.cycles {
		waits = append(waits, c.granted.Sub(c.requested))
	}
	return percentile(waits, 99)
}

// runWorkers runs the workers for one round, or longer if the store stalls.
func (r *runner) runWorkers(store *process, workers []worker, hold time.Duration) (p sample) {
	const minGrants = 10

	w := r.startWorkers(workers, hold, 0)
	time.Sleep(r.round() / 8)

	before := r.redisUsage(store)
	start := time.Now()
	grants := w.grants.Load()
	time.Sleep(r.round())
	w.awaitGrants(grants + minGrants)
	p.duration = time.Since(start)
	p.redisUsage = r.redisUsage(store).since(before)

	p.cycles = grantedBetween(w.stop(), start, start.Add(p.duration))
	return p
}

func grantedBetween(cycles []cycle, start, end time.Time) []cycle {
	return slices.DeleteFunc(cycles, func(c cycle) bool { return c.granted.Before(start) || c.granted.After(end) })
}

// runContended is runWorkers for workers that share a lock. It checks mutual exclusion.
func (r *runner) runContended(store *process, workers []worker, hold time.Duration) sample {
	p := r.runWorkers(store, workers, hold)
	check(sortAndCheck(p.cycles))
	return p
}

// sortAndCheck sorts cycles by grant time and returns an error if two holds overlap.
func sortAndCheck(cycles []cycle) error {
	slices.SortFunc(cycles, func(a, b cycle) int { return a.granted.Compare(b.granted) })
	for i := 1; i < len(cycles); i++ {
		if overlap := cycles[i-1].releasing.Sub(cycles[i].granted); overlap > 0 {
			return fmt.Errorf("workers %d and %d both held the lock for %v", cycles[i-1].worker, cycles[i].worker, overlap)
		}
	}
	return nil
}

// handoverTimes returns the times from the start of a release to another worker's grant.
func handoverTimes(cycles []cycle) (durations []time.Duration) {
	for i := 1; i < len(cycles); i++ {
		if cycles[i].worker != cycles[i-1].worker {
			durations = append(durations, cycles[i].granted.Sub(cycles[i-1].releasing))
		}
	}
	return durations
}

// cycleTimes returns the times from the acquire request to the end of the release.
func cycleTimes(cycles []cycle) (durations []time.Duration) {
	for _, c := range cycles {
		durations = append(durations, c.released.Sub(c.requested))
	}
	return durations
}

// fairness returns two ratios: the highest to the lowest cycle count of a worker,
// and the p99 to the mean cycle time.
func fairness(cycles []cycle, workers int) (imbalance, tail float64) {
	counts := make([]float64, workers)
	var sum time.Duration
	for _, c := range cycles {
		counts[c.worker]++
		sum += c.released.Sub(c.requested)
	}
	return slices.Max(counts) / slices.Min(counts), percentile(cycleTimes(cycles), 99) * float64(len(cycles)) / sum.Seconds()
}

func contention(r *runner) []result {
	store, sidecars := r.startRedisAndSidecars(4)
	workers := r.contendingWorkers(sidecars, "contest", 32)
	alone := r.uncontendedWorkers(sidecars[0], 1)
	var imbalance, tail []float64
	p := r.compare(7, func() float64 {
		c := r.runContended(store, workers, 0)
		roundImbalance, roundTail := fairness(c.cycles, len(workers))
		imbalance = append(imbalance, roundImbalance)
		tail = append(tail, roundTail)
		return c.rate()
	}, r.rateOf(alone))
	return []result{
		p.throughputResult("Throughput, 32 workers on one key, 4 sidecars", "one worker"),
		{name: "Fairness among 32 workers: highest / lowest cycle count", unit: "×", value: median(imbalance)},
		{name: "Tail latency among 32 workers: p99 / mean cycle time", unit: "×", value: median(tail)},
	}
}

func handover(r *runner) []result {
	store, sidecars := r.startRedisAndSidecars(4)
	workers := r.contendingWorkers(sidecars, "handover", 200)

	var p50 []float64
	for range r.rounds(5) {
		s := r.runContended(store, workers, hold)
		p50 = append(p50, 1e3*percentile(handoverTimes(s.cycles), 50))
	}
	return []result{{name: "Handover among 200 workers, p50", unit: "ms", value: median(p50)}}
}

func redisCPU(r *runner) (results []result) {
	store, sidecars := r.startRedisAndSidecars(4)
	baseline := r.startRedis()
	handlers := r.startBareHandlers(4, "rueidislock", baseline.addr)
	cost := func(store *process, workers []worker) func() float64 {
		return func() float64 {
			s := r.runContended(store, workers, hold)
			return s.redisUsage.cpu / float64(len(s.cycles))
		}
	}

	for _, n := range []int{2, 32, 1000} {
		key := fmt.Sprintf("cpu-%d", n)
		p := r.compare(2, cost(store, r.contendingWorkers(sidecars, key, n)), cost(baseline, r.contendingWorkers(handlers, key, n)))
		results = append(results, p.result(fmt.Sprintf("Redis CPU per handover among %d workers", n), "rueidislock behind HTTP", seconds))
	}
	return results
}

func waiting(r *runner) []result {
	store, sidecars := r.startRedisAndSidecars(4)
	workers := r.contendingWorkers(sidecars, "waiting", 1001)
	check(workers[0].Acquire())
	r.startWaiting(workers[1:])
	r.awaitWaiters(sidecars, 1000)
	time.Sleep(r.interval())

	// Polls come in bursts, so take the mean over a long time.
	before := r.redisUsage(store)
	start := time.Now()
	time.Sleep(r.heldTTL())
	calls := r.redisUsage(store).since(before).scripts / time.Since(start).Seconds()

	r.awaitWaiters(sidecars, 1000) // check that all are still waiting
	return []result{{name: "1,000 waiters on one held key, 4 sidecars: Redis script calls", unit: "/s", value: calls}}
}

// startWaiting sends acquire requests for a held lock. They wait until the benchmark ends.
func (r *runner) startWaiting(workers []worker) {
	for _, w := range workers {
		time.Sleep(time.Millisecond / 2)
		go func() { _ = w.Acquire() }()
	}
}
