package main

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
	return []result{p.throughputResult("Throughput, 64 clients on separate keys", "bare handler")}
}
