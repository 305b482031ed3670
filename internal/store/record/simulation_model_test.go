package record_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/locker"
	"github.com/locksidecar/locksidecar/internal/store"
)

// The bounds that docs/guarantees.md states.
const (
	atOnce       = 250 * time.Millisecond
	afterAKill   = 8 * time.Second
	recoveryTime = 10 * time.Second // after the last slow call has ended
)

// coverage counts what the scenarios have exercised.
type coverage struct{ grants, grantsAfterWait, refusals, keptThroughFault, lost int }

func (c *coverage) add(other coverage) {
	c.grants += other.grants
	c.grantsAfterWait += other.grantsAfterWait
	c.refusals += other.refusals
	c.keptThroughFault += other.keptThroughFault
	c.lost += other.lost
}

func (o *outcome) String() string {
	return fmt.Sprintf("request %s (sidecar %d, limit %d, wait %v, %v to %v)", o.name, o.sidecar, o.limit, o.wait, o.arrived, o.answered)
}

func (sim *simulation) check(t *testing.T) (c coverage) {
	sim.checkDelays(t)
	for _, o := range sim.history {
		sim.checkResponse(t, o)
		sim.checkOrder(t, o)
		if o.refused() {
			c.refusals++
		}
		if !o.granted() {
			continue
		}

		sim.checkExclusion(t, o)
		c.grants++
		if o.answered-o.arrived > atOnce {
			c.grantsAfterWait++
		}
		if o.lost {
			sim.checkLoss(t, o)
			c.lost++
		} else if o.released-o.answered > ttl && sim.disturbed(o.answered, o.released) {
			c.keptThroughFault++
		}
	}
	return c
}

// disturbed reports whether the network may have had an effect during a period.
func (sim *simulation) disturbed(from, to time.Duration) bool {
	return slices.ContainsFunc(sim.faults, func(f fault) bool {
		end := f.until + f.latency + recoveryTime
		switch f.kind {
		case killed:
			return false
		case silence:
			end = scenarioLength * 10 // an idle sidecar notices it only with its next call
		case slowWrites:
			end += time.Minute // reads cannot show that it has ended
		}
		return f.from <= to && from <= end
	})
}

// bound returns how long the store may differ from the model at a given time.
func (sim *simulation) bound(at time.Duration) time.Duration {
	if slices.ContainsFunc(sim.faults, func(f fault) bool { return f.kind == killed && f.from <= at }) {
		return afterAKill
	}
	return atOnce
}

// admitted is the model. It returns the waiters that a queue in order of arrival would serve.
func (sim *simulation) admitted(at time.Duration) (admitted []*outcome, next func(store.Limit) bool) {
	var occupants []*outcome
	for _, o := range sim.history {
		if o.granted() && o.answered <= at && at < o.freed {
			occupants = append(occupants, o)
		}
	}

	for _, o := range sim.history {
		if at < o.arrived || o.answered <= at {
			continue
		}
		if !hasRoom(o.limit, occupants) {
			return admitted, func(store.Limit) bool { return false }
		}
		occupants = append(occupants, o)
		admitted = append(admitted, o)
	}
	return admitted, func(limit store.Limit) bool { return hasRoom(limit, occupants) }
}

func hasRoom(limit store.Limit, occupants []*outcome) bool {
	for _, o := range occupants {
		limit = min(limit, o.limit)
	}
	return len(occupants) < limit.Capacity()
}

// checkDelays checks that a request that the model would grant is granted within the bound.
func (sim *simulation) checkDelays(t *testing.T) {
	var changes []time.Duration
	for _, o := range sim.history {
		changes = append(changes, o.arrived, o.answered, o.freed)
	}
	slices.Sort(changes)
	changes = slices.Compact(changes)

	since := make(map[*outcome]time.Duration)
	for _, at := range changes {
		admitted, _ := sim.admitted(at)
		for o, from := range since {
			if slices.Contains(admitted, o) {
				continue
			}
			delete(since, o)
			if at-from > sim.bound(at) && !sim.disturbed(from, at) {
				t.Errorf("delay: %v waited from %v to %v without cause, want at most %v", o, from, at, sim.bound(at))
			}
		}
		for _, o := range admitted {
			if _, known := since[o]; !known {
				since[o] = at
			}
		}
	}
}

// checkOrder checks that no request is served before one that has arrived earlier.
func (sim *simulation) checkOrder(t *testing.T, o *outcome) {
	for _, later := range sim.history {
		passed := later.granted() && later.arrived > o.arrived+sim.bound(later.answered) && later.answered+atOnce < o.answered
		if passed && !sim.disturbed(later.arrived, later.arrived) && (!sim.disturbed(later.answered, later.answered) || sim.keepsPlace(o, later)) {
			t.Errorf("order: %v was overtaken by %v", o, later)
			return
		}
	}
}

// keepsPlace reports whether a writer must stay ahead of a reader although the store is slow. It
// can miss no offer while another reader holds the lock.
func (sim *simulation) keepsPlace(writer, reader *outcome) bool {
	uneven := slices.ContainsFunc(sim.faults, func(f fault) bool {
		return f.from <= reader.answered && (f.sidecar != allSidecars || f.kind != slowCalls && f.kind != slowWrites)
	})
	held := slices.ContainsFunc(sim.history, func(h *outcome) bool {
		return h.granted() && h.answered < writer.arrived && reader.answered < h.released
	})
	return writer.limit == store.Exclusive && reader.limit == store.Shared && held && !uneven && !sim.disturbed(writer.arrived, writer.arrived)
}

// checkResponse checks that a healthy store causes no error, and refuses no free lock.
func (sim *simulation) checkResponse(t *testing.T, o *outcome) {
	dead := slices.ContainsFunc(sim.faults, func(f fault) bool { return f.kind == killed && f.affects(o.sidecar) && f.from <= o.answered })
	if o.granted() || dead || errors.Is(o.err, locker.ErrCallerGone) || sim.disturbed(o.answered, o.answered) {
		return
	}
	if !o.refused() {
		t.Errorf("response: %v failed: %v", o, o.err)
		return
	}

	admits := func(at time.Duration) bool {
		_, next := sim.admitted(at)
		return next(o.limit)
	}
	if o.wait == 0 && sim.bound(o.answered) == atOnce && admits(o.arrived-atOnce) && admits(o.arrived-1) && admits(o.answered) {
		t.Errorf("response: %v was refused a free lock", o)
	}
}

func (sim *simulation) checkExclusion(t *testing.T, o *outcome) {
	others := slices.DeleteFunc(slices.Clone(sim.history), func(other *outcome) bool {
		return other == o || !other.granted() || other.answered > o.answered || other.released <= o.answered
	})
	if !hasRoom(o.limit, others) {
		t.Errorf("exclusion: %v was granted beside %v", o, others)
	}
}

// checkLoss checks that a lock is lost only past the documented limits of a slow store.
func (sim *simulation) checkLoss(t *testing.T, o *outcome) {
	from, to := o.released-2*ttl/3, o.released // the time for the last renewal
	slowest := time.Duration(0)
	slowReads := false
	for _, f := range sim.faults {
		if f.from <= to && from <= f.until {
			slowest = max(slowest, f.latency)
			slowReads = slowReads || f.kind != slowWrites && f.latency >= 2*time.Second
		}
	}

	// Another holder must write, too. A waiter's first write reveals that writes are slow.
	otherWriter := sim.othersWrote(o.sidecar, from-slowest, to)
	otherHolder := sim.othersWrote(o.sidecar, from-ttl/3, to) && slices.ContainsFunc(sim.history, func(other *outcome) bool {
		present := other.arrived <= to && from-ttl/3 <= max(other.answered, other.freed)
		return other.sidecar != o.sidecar && present && sim.couldHoldBeside(other, o, to)
	})
	silent := slices.ContainsFunc(sim.faults, func(f fault) bool {
		return f.kind == silence && f.affects(o.sidecar) && from-ttl/3-slowest <= f.from && f.from <= to
	})

	if slowest >= 2*time.Second && (otherHolder || silent) || slowest > 5*time.Second && (otherWriter || slowReads) {
		t.Logf("excused loss: %v at %v", o, o.released)
		return
	}
	t.Errorf("loss: %v lost its lock at %v", o, o.released)
}

// couldHoldBeside reports whether a request may have been granted during another one's hold.
func (sim *simulation) couldHoldBeside(other, holder *outcome, until time.Duration) bool {
	behindAWriter := other.limit == store.Shared && slices.ContainsFunc(sim.history, func(w *outcome) bool {
		return w.limit == store.Exclusive && w.arrived+atOnce < other.arrived && until < w.answered && !sim.disturbed(w.arrived, w.arrived)
	})
	return hasRoom(other.limit, []*outcome{holder}) && !behindAWriter
}
