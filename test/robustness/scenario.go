// Package robustness runs the real binary against real servers under generated
// workloads and faults, and checks what the clients observed. See README.md.
package robustness

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/locksidecar/locksidecar/test/robustness/history"
)

const (
	sidecarCount = 3
	activeTime   = 15 * time.Second // how long workloads and faults run
	longTTL      = history.SurvivorTTL
	maxTTL       = 12 * time.Second
	patience     = history.Patience

	// minTimeWithoutOutage extends a scenario whose outages left the workloads too little time
	// for a third of their minimums.
	minTimeWithoutOutage = activeTime / 3
)

// options vary a deployment. A store ignores those that do not apply to it.
type options struct {
	auth        bool // etcd and ZooKeeper: authentication, on etcd with short-lived tokens
	oneAddress  bool // etcd and ZooKeeper: all members behind one address
	minReplicas bool // Sentinel and Cluster: the replica acknowledges every write
	guard       bool // single and Redlock: a short restart guard
	stateDir    bool
	fewStreams  bool // etcd: 128 streams per connection
	fewClaims   bool // LOCKSIDECAR_MAX_HELD is 1,000

	defaultGuard  bool // Redis: no sidecar sets the restart guard
	noPersistence bool // Redis: no append-only file
}

// scenario is everything that a seed determines.
type scenario struct {
	options
	store     storeKind
	seed      uint64
	roundTrip time.Duration
	workloads []workload

	old         oldRelease
	oldSidecars []int // that run it

	// lanes run concurrently. The steps of one lane run in order.
	lanes [][]step

	// afterFaults is the least time for which the workloads continue after the last step.
	afterFaults time.Duration

	// repeatsMissedFaults is for lanes whose faults can hide each other.
	repeatsMissedFaults bool

	exceedsRate bool // see history.History
}

// fault is a kind of fault.
type fault struct {
	name   string
	impact history.Impact
	effect history.Effect
	inject func(*testbed, step) // returns when the fault is healed

	prepare func(*testbed, step) // runs before the workloads start, unless nil

	proxy *proxy // that injects it, if any

	roundTrip func(*testbed, step) time.Duration // that it causes, unless nil

	// limit is how long the fault may take for its impact to apply, or 0 for any time. A slow
	// machine can exceed it, which counts as a stall.
	limit time.Duration

	// expected is the load that the fault itself must cause.
	expected []history.Workload

	// affects selects the keys that the fault may disturb. It is nil for all keys.
	affects func(s step, key string) bool

	local        bool           // affects only step.sidecar
	transient    bool           // see history.Fault
	election     bool           // see history.Fault
	final        bool           // changes the topology, so it ends its lane
	require      func(*options) // sets the options that the fault depends on
	shutdownMode string         // that the sidecar must have been started with
}

// proxy is a kind of proxy that injects faults.
type proxy struct {
	name     string
	affected func(*testbed) int // counts the messages that its faults have affected so far
}

// step is one scheduled fault.
type step struct {
	fault
	at, duration time.Duration
	delay        time.Duration // the least time since the end of the previous step
	sidecar      int
	choice       int // a random number, for example to choose a server
}

func (s step) wait() { time.Sleep(s.duration) }

func (s step) String() string {
	if s.local {
		return fmt.Sprintf("%s (sidecar %d)", s.name, s.sidecar)
	}
	return s.name
}

// generate derives a scenario from a seed. Combined faults excuse most liveness
// failures, so even seeds get a single long fault that the store must survive.
func generate(store storeKind, seed uint64) scenario {
	r := rand.New(rand.NewPCG(seed, uint64(crc32.ChecksumIEEE([]byte(store.Name)))))
	s := scenario{
		store:     store,
		seed:      seed,
		roundTrip: pick(r, []time.Duration{0, 0, 0, 30, 100, 200}) * time.Millisecond,
		options: options{
			auth:        oneIn(r, 3),
			oneAddress:  oneIn(r, 4),
			minReplicas: !oneIn(r, 3),
			stateDir:    oneIn(r, 2),
		},
		workloads: []workload{pick(r, holderWorkloads)},
	}
	for _, i := range r.Perm(len(contentionWorkloads))[:2] {
		s.workloads = append(s.workloads, contentionWorkloads[i])
	}

	if seed%2 == 0 {
		s.lanes = [][]step{survivableLane(r, slices.Concat(store.faults, networkFaults))}
	} else {
		s.lanes = [][]step{randomLane(r, store.faults), randomLane(r, networkFaults), randomLane(r, sidecarFaults)}
		s.repeatsMissedFaults = true
	}
	s.workloads = append(s.workloads, permitsWorkload, pick(r, sharingWorkloads), disconnectsWorkload, bystandersWorkload)
	if store.rateLimited {
		s.workloads = withinRateLimit(s.workloads, seed)
		s.exceedsRate = seed%2 == 1
	}

	for _, step := range s.steps() {
		if step.require != nil {
			step.require(&s.options)
		}
		if step.name == "latency" {
			s.roundTrip = min(s.roundTrip, 100*time.Millisecond) // so that the fault can raise it
		}
	}
	return s
}

// withinRateLimit reduces the load, whose refusals the checks would take for failures. With
// an odd seed, the checks excuse such refusals, but many-locks would leave the others no grants.
func withinRateLimit(workloads []workload, seed uint64) []workload {
	if seed%2 == 0 {
		return lightWorkloads
	}
	if workloads[0].name == manyLocksWorkload.name {
		workloads[0] = fewLocksWorkload
	}
	return workloads
}

// survivableLane schedules one fault that outlasts the TTL of the held locks.
func survivableLane(r *rand.Rand, faults []fault) []step {
	faults = slices.DeleteFunc(faults, func(f fault) bool { return f.impact == history.Outage })
	only := randomStep(r, faults, between(r, 3*time.Second, 4500*time.Millisecond))
	only.duration = longTTL
	return []step{only}
}

func randomLane(r *rand.Rand, faults []fault) (lane []step) {
	at := between(r, time.Second, 4*time.Second)
	for at < activeTime-3*time.Second {
		next := randomStep(r, faults, at)
		lane = append(lane, next)
		if next.final {
			break
		}
		at += next.duration + between(r, 500*time.Millisecond, 3*time.Second)
	}
	return lane
}

func randomStep(r *rand.Rand, faults []fault, at time.Duration) step {
	return step{
		fault:    pick(r, faults),
		at:       at,
		duration: between(r, 400*time.Millisecond, 4*time.Second),
		sidecar:  pickSidecar(r),
		choice:   r.IntN(1 << 16),
	}
}

func (s scenario) steps() []step { return slices.Concat(s.lanes...) }

// expected returns what the workloads and faults must do.
func (s scenario) expected() (all []history.Workload) {
	for _, w := range s.workloads {
		for _, expected := range w.expected {
			expected.Name = w.name
			all = append(all, expected)
		}
	}
	for _, step := range s.steps() {
		all = append(all, step.expected...)
	}
	return all
}

func (s scenario) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "round trip %v, options %+v, workloads", s.roundTrip, s.options)
	for _, w := range s.workloads {
		fmt.Fprintf(&text, " %s", w.name)
	}
	fmt.Fprintf(&text, ", faults %v", s.lanes)
	if len(s.oldSidecars) > 0 {
		fmt.Fprintf(&text, ", sidecars %v run %s", s.oldSidecars, s.old.version)
	}
	return text.String()
}

// pickSidecar prefers sidecar 0, so that load and faults often meet there.
func pickSidecar(r *rand.Rand) int {
	if oneIn(r, 2) {
		return 0
	}
	return r.IntN(sidecarCount)
}

func pick[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }

func oneIn(r *rand.Rand, n int) bool { return r.IntN(n) == 0 }

func between(r *rand.Rand, low, high time.Duration) time.Duration {
	return (low + time.Duration(r.Int64N(int64(high-low)))).Truncate(time.Millisecond)
}
