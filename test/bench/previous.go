package main

import (
	"fmt"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

const versionRounds = 21

// version is sidecars of one binary. One Go client uses them in turn, each with its own key.
type version struct {
	name     string
	sidecars []*process
	storeCPU func() float64

	rounds         []cycleCost
	objects, bytes float64 // that the sidecars allocated per cycle
}

func (r *runner) startCurrent(b backend, sidecars int) *version {
	return &version{name: "current", sidecars: r.startSidecars(sidecars, "", b.settings...), storeCPU: b.cpuSeconds}
}

func (r *runner) startPrevious(b backend, sidecars int) *version {
	release := sidecartest.LatestRelease()
	return &version{name: release.Version, sidecars: r.startVersion(must(release.Build()), sidecars, "", b.settings...), storeCPU: b.cpuSeconds}
}

func previousOnRedis(r *runner) []result {
	return r.compareOnOwnServers("Redis", startRedisBackend)
}

func previousOnRedlock(r *runner) []result {
	return r.compareOnOwnServers("Redlock", startRedlockBackend)
}

// previousOnEtcd lets both versions use the leader, because a follower forwards each write.
func previousOnEtcd(r *runner) []result {
	members, _ := r.startEtcd()
	leader := backend{settings: []string{"LOCKSIDECAR_ETCD_ADDRS=" + leaderOf(members).addr}, cpuSeconds: sumOver(members, (*process).cpuClock)}
	return r.compareWithPrevious("etcd", leader, 1, unlimited)
}

// previousOnKubernetes keeps each sidecar within its burst of 100 acquisitions.
func previousOnKubernetes(r *runner) []result {
	const sidecars, acquisitions = 8, 95
	return r.compareWithPrevious("Kubernetes", startKubernetesBackend(r), sidecars, sidecars*acquisitions/(1+versionRounds))
}

func previousOnPostgres(r *runner) []result {
	return r.compareOnOwnServers("PostgreSQL", startPostgresBackend)
}

// compareOnOwnServers is for the stores in which the versions would share a schema, or the keys of
// the restart guard. Shared servers would show only the cost during an upgrade.
func (r *runner) compareOnOwnServers(store string, start func(*runner) backend) []result {
	previous := r.startPrevious(start(r), 1)
	current := r.startCurrent(start(r), 1)

	r.measureVersions(unlimited, current, previous)
	return current.results(store, previous)
}

func (r *runner) compareWithPrevious(store string, b backend, sidecars, maxCyclesPerRound int) []result {
	previous := r.startPrevious(b, sidecars)
	current := r.startCurrent(b, sidecars)
	r.measureVersions(maxCyclesPerRound, current, previous)
	return current.results(store, previous)
}

// measureVersions interleaves the versions. It counts allocations over all rounds, because the
// runtime updates its counters in steps.
func (r *runner) measureVersions(maxCyclesPerRound int, versions ...*version) {
	var variants []func() cycleCost
	var meters []func() (objects, bytes float64)
	for _, v := range versions {
		w := new(rotation)
		for i := range v.sidecars {
			w.workers = append(w.workers, r.libraryWorkers(v.sidecars[i:i+1], fmt.Sprint(v.name, "-", i), 1)...)
		}
		variants = append(variants, r.costOf(w, v.storeCPU, maxCyclesPerRound))
		meters = append(meters, startAllocationMeter(v.sidecars))
	}

	for i, rounds := range interleave(r.rounds(versionRounds), variants...) {
		cycles := 0.0
		for _, round := range rounds {
			cycles += float64(len(round.times))
		}

		objects, bytes := meters[i]()
		versions[i].rounds = rounds
		versions[i].objects = objects / cycles
		versions[i].bytes = bytes / cycles
	}
}

// startAllocationMeter returns a function that reports what the sidecars have allocated since,
// without what a request for their metrics allocates.
func startAllocationMeter(sidecars []*process) func() (objects, bytes float64) {
	read := func() (objects, bytes float64) {
		for _, sidecar := range sidecars {
			page := must(sidecar.get("/metrics"))
			objects += metricIn(page, "go_memstats_mallocs_total")
			bytes += metricIn(page, "go_memstats_alloc_bytes_total")
		}
		return objects, bytes
	}

	read() // the first request fills caches
	firstObjects, firstBytes := read()
	startObjects, startBytes := read()
	return func() (objects, bytes float64) {
		objects, bytes = read()
		return objects - startObjects - (startObjects - firstObjects), bytes - startBytes - (startBytes - firstBytes)
	}
}

func (v *version) results(store string, old *version) []result {
	count := func(v float64) string { return fmt.Sprintf("%.0f", v) }
	baseline := "version " + old.name
	return []result{
		compareBy(cycleCost.latency, v.rounds, old.rounds).result(store+", bound cycle, p50", baseline, seconds),
		once(v.objects, old.objects).result(store+", allocations per bound cycle", baseline, count).atMost(maxRegression),
		once(v.bytes, old.bytes).result(store+", allocated bytes per bound cycle", baseline, kilobytes).atMost(maxRegression),
		compareBy(cycleCost.cpu, v.rounds, old.rounds).result(store+", store CPU per bound cycle", baseline, seconds).atMost(maxRegression),
	}
}
