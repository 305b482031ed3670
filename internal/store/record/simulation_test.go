package record_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/retry"
	"github.com/locksidecar/locksidecar/internal/locker"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

var (
	seeds      = flag.Int("seeds", 150, "the number of scenarios that TestSimulation generates")
	traceCalls = flag.Bool("calls", false, "print each call to the backend in TestSimulation")
)

// TestSimulation runs generated clients and faults against a fleet of lockers, and compares the
// history with a plain queue. A seed fixes the scenario, but not the jitter of the retries.
func TestSimulation(t *testing.T) {
	count := *seeds
	if testing.Short() {
		count /= 10
	}

	var total coverage
	ran := 0
	for seed := range count {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			ran++
			s := generateScenario(uint64(seed))
			t.Log(s)
			inWorld(t, s.kind, func(w *world) { total.add(simulate(w, s).check(w.T)) })
		})
	}

	t.Logf("%+v", total)
	if ran == count {
		verify.AtLeast(t, "grants", total.grants, 10*count)
		verify.AtLeast(t, "grants after a wait", total.grantsAfterWait, 3*count)
		verify.AtLeast(t, "refusals", total.refusals, count)
		verify.AtLeast(t, "locks kept through a fault", total.keptThroughFault, count/5)
	}
}

// simulation is one run of a scenario. Times count from its start.
type simulation struct {
	scenario
	start time.Time
	fleet []*sidecar

	mu      sync.Mutex
	history []*outcome
	writes  []sentWrite
}

type sentWrite struct {
	sidecar int
	at      time.Duration
}

func (sim *simulation) noteWrite(sidecar int) {
	sim.mu.Lock()
	defer sim.mu.Unlock()
	sim.writes = append(sim.writes, sentWrite{sidecar, sim.now()})
}

// othersWrote reports whether any but the given sidecar has sent a write during a period.
func (sim *simulation) othersWrote(sidecar int, from, to time.Duration) bool {
	sim.mu.Lock()
	defer sim.mu.Unlock()
	return slices.ContainsFunc(sim.writes, func(w sentWrite) bool { return w.sidecar != sidecar && from <= w.at && w.at <= to })
}

// outcome is what happened to one request.
type outcome struct {
	client
	name     string
	arrived  time.Duration
	answered time.Duration
	err      error

	// After a grant:
	released time.Duration // when the client stopped relying on the lock
	freed    time.Duration // when the lock no longer had to keep others out
	lost     bool          // before the client released it, and before its terms ended it
}

func (o *outcome) granted() bool { return o.err == nil }

func (o *outcome) refused() bool {
	_, held := errors.AsType[*locker.HeldError](o.err)
	return held
}

func simulate(w *world, s scenario) *simulation {
	sim := &simulation{scenario: s, start: time.Now()}
	for i := range s.sidecars {
		sim.fleet = append(sim.fleet, w.newFleet(1, sim.network(i))...)
	}

	var running sync.WaitGroup
	for _, f := range s.faults {
		if f.kind == killed {
			running.Go(func() {
				time.Sleep(f.from)
				sim.fleet[f.sidecar].kill()
			})
		}
	}
	for i, c := range s.clients {
		running.Go(func() { sim.runClient(i, c) })
	}
	running.Wait()
	return sim
}

func (sim *simulation) now() time.Duration { return time.Since(sim.start) }

func (sim *simulation) runClient(id int, c client) {
	ctx := sim.fleet[c.sidecar].ctx
	retry.Sleep(ctx, c.from)
	for turn := 0; ctx.Err() == nil && (turn == 0 || sim.now() < c.until); turn++ {
		o := sim.request(ctx, fmt.Sprint(id, ".", turn), c)
		if c.triesAgain && o.refused() {
			once := c
			once.wait = 0
			sim.request(ctx, o.name+" again", once)
		}
		retry.Sleep(ctx, c.pause)
	}
}

// request acquires the lock, holds it and releases it.
func (sim *simulation) request(ctx context.Context, name string, c client) *outcome {
	o := &outcome{client: c, name: name, arrived: sim.now()}
	sim.mu.Lock()
	sim.history = append(sim.history, o)
	sim.mu.Unlock()

	connected, disconnect := context.WithCancel(ctx)
	defer disconnect()
	if c.disconnectsAfter > 0 {
		defer time.AfterFunc(c.disconnectsAfter, disconnect).Stop()
	}

	s := sim.fleet[c.sidecar]
	r := locker.Request{Key: key, TTL: ttl, Wait: c.wait, Limit: c.limit, Renew: !c.noRenew, MaxHold: c.maxHold}
	status, _, err := s.Acquire(connected, r)
	o.answered = sim.now()
	o.err = err
	if err == nil {
		s.Delivered(status.ID)
		sim.hold(ctx, o, &grant{s, status})
	}
	return o
}

func (sim *simulation) hold(ctx context.Context, o *outcome, g *grant) {
	const checkInterval = 100 * time.Millisecond
	end := o.answered + o.hold
	o.released = o.answered
	for retry.Sleep(ctx, min(checkInterval, end-sim.now())) && g.isHeld() {
		if o.released = sim.now(); o.released == end {
			break
		}
	}

	if ctx.Err() != nil {
		o.freed = sim.now() + ttl + sim.kind.config.Margin + 2*sim.kind.resolution
		return
	}

	err := g.Release(key, locker.Handle{Fence: g.status.Fence}, locker.ReleaseOptions{})
	o.freed = sim.now()
	if loss, ok := errors.AsType[*locker.LostError](err); ok {
		o.lost = !o.noRenew && loss.Cause != locker.CauseMaxHold
		if !o.noRenew && loss.Cause == locker.CauseMaxHold {
			o.freed = max(o.freed, o.answered+o.maxHold) // the client's last step has until then
		}
	}
}
