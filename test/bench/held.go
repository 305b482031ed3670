package main

import (
	"bytes"
	"errors"
	"fmt"
	"os/exec"
	"sync"
	"syscall"
	"time"
)

const manyLocks = 10_000

// heldTTL returns the TTL of locks that stay held.
func (r *runner) heldTTL() time.Duration {
	if r.short {
		return 9 * time.Second
	}
	return ttl
}

// heldTime is how long their cost is measured: two renewals.
func (r *runner) heldTime() time.Duration { return 2 * r.heldTTL() / 3 }

// scaled reduces a number of locks in a smoke test.
func (r *runner) scaled(n int) int {
	if r.short {
		return n / 20
	}
	return n
}

// acquireMany acquires n locks over a few connections, which stay open. It returns
// their Redis keys.
func (r *runner) acquireMany(sidecar *process, n int) []string {
	const connections = 16

	keys := make([]string, n)
	errs := make([]error, connections)
	var clients sync.WaitGroup
	for client := range connections {
		c := r.dial(sidecar.addr)
		clients.Go(func() {
			for i := client; i < n && errs[client] == nil; i += connections {
				key := fmt.Sprint("held-", i)
				keys[i] = "lock:" + key
				errs[client] = c.do(request("POST", "/locks/"+key, "ttl="+r.heldTTL().String()), "201")
			}
		})
	}
	clients.Wait()

	check(errors.Join(errs...))
	return keys
}

func (p *process) heldLocks() int { return int(p.metric("locksidecar_locks_held")) }

// startCPUMeter returns a function that reports the CPU use since, in percent of a core.
func (p *process) startCPUMeter() func() float64 {
	start := time.Now()
	before := p.cpu()
	return func() float64 { return 100 * (p.cpu() - before) / time.Since(start).Seconds() }
}

// watchRenewals samples the locks' expiry times and returns the longest renewal
// delay. A punctual renewal advances the expiry by exactly TTL/3.
func (r *runner) watchRenewals(store *process, keys []string, ttl, during time.Duration) (late time.Duration) {
	expiries := make(map[string]time.Duration)
	for start := time.Now(); time.Since(start) < during; time.Sleep(ttl / 15) { // often enough to see every renewal
		for i := 0; i < len(keys); i += len(keys) / 200 {
			expires := must(store.rdb.PExpireTime(r.ctx, keys[i]).Result())
			if before, seen := expiries[keys[i]]; seen {
				late = max(late, expires-before-ttl/3)
			}
			expiries[keys[i]] = expires
		}
	}
	return late
}

// holdingCost is what it takes to keep locks renewed.
type holdingCost struct {
	sidecarCPU, redisCPU float64 // in percent of a core
	memoryMiB            float64
	renewalDelay         time.Duration
}

// measureHolding holds n locks on Redis for two renewals.
func (r *runner) measureHolding(n int) (cost holdingCost) {
	defer r.stopAll()
	store := r.startRedis()
	sidecar := r.startSidecars(1, store.addr, fmt.Sprint("LOCKSIDECAR_MAX_HELD=", n))[0]
	keys := r.acquireMany(sidecar, n)
	time.Sleep(r.interval()) // keep the last renewal away from the end of the measurement

	sidecarCPU := sidecar.startCPUMeter()
	redisCPU := store.startCPUMeter()
	cost.renewalDelay = r.watchRenewals(store, keys, r.heldTTL(), r.heldTime())
	cost.sidecarCPU = sidecarCPU()
	cost.redisCPU = redisCPU()
	cost.memoryMiB, _ = sidecar.memoryMiB()

	if left := int(must(store.rdb.Exists(r.ctx, keys...).Result())); left != n || sidecar.heldLocks() != n {
		check(fmt.Errorf("of %d locks, Redis has %d and the sidecar %d", n, left, sidecar.heldLocks()))
	}
	return cost
}

func held(r *runner) []result {
	base := r.measureHolding(r.scaled(manyLocks))
	tenfold := r.measureHolding(r.scaled(10 * manyLocks))
	growth := func(name, format string, tenfold, base float64) result {
		return result{name: name, unit: "×", value: tenfold / base, detail: fmt.Sprintf(format, tenfold), baseline: "10,000 locks: " + fmt.Sprintf(format, base)}
	}

	return []result{
		{name: "10,000 locks held, TTL 30 s: sidecar CPU", unit: "% of a core", value: base.sidecarCPU},
		{name: "10,000 locks held: Redis CPU", unit: "% of a core", value: base.redisCPU},
		{name: "10,000 locks held: longest renewal delay", unit: "ms", value: 1e3 * base.renewalDelay.Seconds()},
		growth("100,000 locks held: sidecar CPU", "%.1f %% of a core", tenfold.sidecarCPU, base.sidecarCPU),
		growth("100,000 locks held: anonymous memory", "%.0f MiB", tenfold.memoryMiB, base.memoryMiB),
	}
}

func sigterm(r *runner) []result {
	const grace = 1500 * time.Millisecond // the default of SHUTDOWN_GRACE
	var durations []float64
	for range r.rounds(3) {
		store, sidecars := r.startRedisAndSidecars(1)
		sidecar := sidecars[0]
		keys := r.acquireMany(sidecar, manyLocks)
		start := time.Now()
		check(sidecar.cmd.Process.Signal(syscall.SIGTERM))
		// Checking all keys takes Redis milliseconds, so poll small samples first.
		for _, batch := range [][]string{keys[:20], keys[manyLocks-20:], keys} {
			for must(store.rdb.Exists(r.ctx, batch...).Result()) > 0 {
				time.Sleep(2 * time.Millisecond)
			}
		}

		durations = append(durations, 1e3*(time.Since(start)-grace).Seconds())
		select {
		case <-sidecar.exited:
		case <-r.ctx.Done():
			check(errors.New("the sidecar did not exit after SIGTERM"))
		}

		if code := sidecar.cmd.ProcessState.ExitCode(); code != 0 {
			check(fmt.Errorf("sidecar exit code = %d, want 0", code))
		}

		r.stopAll()
	}
	return []result{{name: "SIGTERM with 10,000 locks held: time to release all after LOCKSIDECAR_SHUTDOWN_GRACE", unit: "ms", value: median(durations)}}
}

func killed(r *runner) []result {
	_, sidecars := r.startRedisAndSidecars(2)
	next := r.contendingWorkers(sidecars[1:], "bound", 1)[0]
	var durations []time.Duration
	for range max(10, r.rounds(100)) {
		durations = append(durations, r.killHolder(sidecars, next))
	}
	return []result{{
		name: "Handover after a bound lock's client is killed, p99", unit: "ms",
		value: 1e3 * percentile(durations, 99), detail: "p50 " + seconds(percentile(durations, 50)),
	}}
}

// killHolder kills a curl process that holds a bound lock on the first sidecar. It
// returns the time until next, which waits on the second sidecar, gets the lock.
func (r *runner) killHolder(sidecars []*process, next worker) time.Duration {
	curl := exec.CommandContext(r.ctx, "curl", "-qsSN", "--noproxy", "*", "-d", "bind=connection", "http://"+sidecars[0].addr+"/locks/bound")
	curl.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	events := must(curl.StdoutPipe())
	check(curl.Start())
	first := make([]byte, 1000)
	if n := must(events.Read(first)); !bytes.HasPrefix(first[:n], []byte("event: held")) {
		check(fmt.Errorf("first event = %q, want held", first[:n]))
	}

	return r.handoverAfterKill(curl, sidecars[1:], next)
}

// handoverAfterKill lets next wait on its sidecar, and returns the time from the kill of the
// lock's holder until next gets the lock.
func (r *runner) handoverAfterKill(holder *exec.Cmd, nextSidecar []*process, next worker) time.Duration {
	granted := make(chan error)
	go func() { granted <- next.Acquire() }()
	r.awaitWaiters(nextSidecar, 1)
	time.Sleep(5 * time.Millisecond) // let the queue entry reach Redis
	start := time.Now()
	check(holder.Process.Kill())
	check(<-granted)
	elapsed := time.Since(start)
	_ = holder.Wait() // reports the kill
	check(next.Release())
	return elapsed
}
