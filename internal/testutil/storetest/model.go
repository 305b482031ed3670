package storetest

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

const (
	modelSeeds     = 3
	modelSteps     = 80
	modelMaxClaims = 8
)

// modelCases apply random operations to a store and to a reference model, and compare
// the two after each step.
func modelCases() []testCase {
	var cases []testCase
	for seed := uint64(1); seed <= modelSeeds; seed++ {
		cases = append(cases, testCase{fmt.Sprint("the store matches the model with seed ", seed), func(t *test) {
			run := &modelRun{test: t, random: rand.New(rand.NewPCG(seed, 0))}
			for range modelSteps {
				run.step()
				run.compare()
			}
			verify.AtLeast(t, "grants", len(run.fences), 10)
			verify.AtLeast(t, "grants to waiters", run.handOvers, 5)
		}})
	}
	return cases
}

// model is the admission rule of [store.Limit], without time or failures.
type model struct {
	holding []*modelClaim
	queue   []*modelClaim

	handOvers int // waiters that were admitted
}

type modelClaim struct {
	store.Claim
	limit store.Limit
	fence store.Fence // 0 until the store has reported the grant
}

func (c *modelClaim) String() string { return fmt.Sprint(c.limit.Capacity()) }

func (m *model) admit() {
	for len(m.queue) > 0 {
		holding := append(slices.Clone(m.holding), m.queue[0])
		if slices.ContainsFunc(holding, func(c *modelClaim) bool { return len(holding) > c.limit.Capacity() }) {
			return
		}
		m.holding = holding
		m.queue = m.queue[1:]
	}
}

func (m *model) add(c *modelClaim) {
	m.queue = append(m.queue, c)
	m.admit()
}

func (m *model) remove(c *modelClaim) {
	same := func(other *modelClaim) bool { return other == c }
	m.holding = slices.DeleteFunc(m.holding, same)
	m.queue = slices.DeleteFunc(m.queue, same)

	waiters := len(m.queue)
	m.admit()
	m.handOvers += waiters - len(m.queue)
}

// modelRun is one sequence of operations.
type modelRun struct {
	*test
	model
	random *rand.Rand
	fences []store.Fence // of all grants so far
}

// step starts a new claim or releases an existing one.
func (r *modelRun) step() {
	claims := slices.Concat(r.holding, r.queue)
	if i := r.random.IntN(modelMaxClaims); i < len(claims) {
		r.Logf("limits of holders %v and waiters %v: release claim %d", r.holding, r.queue, i)
		if i < len(r.holding) {
			r.release(claims[i], 0, nil)
		} else {
			r.leave(claims[i])
		}
		r.remove(claims[i])
		return
	}

	limits := []store.Limit{store.Exclusive, store.Shared, store.Shared, 2, 3, 3, 5}
	if r.NoSemaphores {
		limits = slices.DeleteFunc(limits, store.Limit.IsSemaphore)
	}
	spec := store.ClaimSpec{Limit: limits[r.random.IntN(len(limits))], Waits: r.random.IntN(4) > 0}
	r.Logf("limits of holders %v and waiters %v: acquire with limit %d, waits %v", r.holding, r.queue, spec.Limit.Capacity(), spec.Waits)

	c := &modelClaim{Claim: r.claim(r.random.IntN(processes), spec), limit: spec.Limit}
	r.add(c)
	if !spec.Waits && slices.Contains(r.queue, c) {
		r.wantRefused(c)
		r.remove(c)
	}
}

// compare checks the holders, the fencing tokens of new grants, and the queue's order.
func (r *modelRun) compare() {
	highest := slices.Max(append([]store.Fence{0}, r.fences...))

	var holding []store.Claim
	for _, c := range r.holding {
		holding = append(holding, c)
		if c.fence > 0 {
			continue
		}

		c.fence = r.wantGranted(c)
		if c.fence <= highest || slices.Contains(r.fences, c.fence) {
			r.Fatalf("fence = %d, want a new one above %d", c.fence, highest)
		}
		r.fences = append(r.fences, c.fence)
	}

	for ahead, c := range slices.Backward(r.queue) { // a new waiter joins first
		if got := r.wantRefused(c); got.Ahead != ahead || got.QueueLength != len(r.queue) {
			r.Fatalf("got %d ahead in a queue of %d, want %d and %d", got.Ahead, got.QueueLength, ahead, len(r.queue))
		}
	}
	r.wantHolders(holding...)
}
