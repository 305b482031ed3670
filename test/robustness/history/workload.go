package history

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"
)

// Count is a kind of event that a workload must cause.
type Count string

const (
	Grants     Count = "grants"
	Releases   Count = "confirmed releases"
	HandOvers  Count = "hand-overs"         // grants to a waiter that had arrived during an earlier hold
	Joins      Count = "joined holders"     // grants beside another holder
	Refusals   Count = "refusals"           // because the lock was held
	Linearized Count = "linearized claims"  // that checkLinearizability covers
	Bystanders Count = "checked bystanders" // that no injected fault excuses
	Failures   Count = "store failures"     // of acquisitions
	Renewals   Count = "renewed locks"      // whose validity was extended
	Patches    Count = "patches"            // that succeeded
	Commands   Count = "commands"           // that exec ran
	Resets     Count = "resets"             // after a grant
	HalfCloses Count = "half-closes"        // of a request that got no grant

	Survivors       Count = "locks held through the faults"       // that no injected fault allows to be lost
	LaterBystanders Count = "checked bystanders after the faults" // that arrived after the last injected one
	ToOld           Count = "hand-overs to the old version"       // from the current one
	FromOld         Count = "hand-overs from the old version"     // to the current one
	Regrants        Count = "lost locks granted again"            // after a loss of data, and within the holder's TTL
	Recoveries      Count = "recovered locks"                     // that a sidecar still held after its restart
)

// Counts has the number of each kind of event.
type Counts map[Count]int

func (c Counts) String() string {
	var parts []string
	for _, count := range slices.Sorted(maps.Keys(c)) {
		parts = append(parts, fmt.Sprint(c[count], " ", count))
	}
	return strings.Join(parts, ", ")
}

// Workload is what a group of clients must have done, for the other checks to mean anything.
type Workload struct {
	Name      string
	KeyPrefix string
	Minimums  Counts // for a nearby store without an outage

	// Random means that chance decides the counts of one scenario. It then needs only one grant,
	// and [Totals] checks the minimums.
	Random bool
}

// checkWorkload finds a workload that did too little.
func checkWorkload(h History) (found []Violation) {
	for _, w := range h.Workloads {
		counts := h.Counts(w.KeyPrefix)
		for _, count := range slices.Sorted(maps.Keys(w.Minimums)) {
			want := h.minimum(w, count)
			switch {
			case w.Random && count == Grants:
				want = 1
			case w.Random:
				want = 0
			}
			if counts[count] < want {
				found = append(found, timingViolation(nil, "the keys %s* had %d %s, want at least %d", w.KeyPrefix, counts[count], count, want))
			}
		}
	}
	return found
}

// Meets reports whether every workload has reached its minimums of some kinds of events.
func (h History) Meets(kinds ...Count) bool {
	for _, w := range h.Workloads {
		counts := h.Counts(w.KeyPrefix)
		if slices.ContainsFunc(kinds, func(kind Count) bool { return counts[kind] < h.minimum(w, kind) }) {
			return false
		}
	}
	return true
}

// minimum lowers a workload's minimum if the store is distant, or if it or the machine was
// unavailable for a time. A minimum of grants never falls to 0.
func (h History) minimum(w Workload, count Count) int {
	const distant = 100 * time.Millisecond
	general := faults(slices.DeleteFunc(slices.Clone(h.Faults), func(f Fault) bool { return f.Key != "" }))
	outage := general.impact() == Outage

	minimum := w.Minimums[count]
	switch {
	case count == Regrants || count == Recoveries: // only faults cause them
	case outage && (count == Renewals || count == Linearized): // a few short outages can prevent them all
		return 0
	case count == Survivors && slices.ContainsFunc(general, func(f Fault) bool { return f.Stall }):
		return 0
	case h.Guard > 0 && general.have(LosesData): // the guard can refuse locks for most of the scenario
		minimum /= 10
	case outage && h.RateLimited && count != ToOld && count != FromOld: // failed attempts use up the rate
		minimum /= 10
	case outage || h.RoundTrip >= distant:
		minimum /= 3
	}

	if count == Grants {
		return max(minimum, 1)
	}
	return minimum
}

// TimeWithoutOutage returns how much of the workloads' time had no outage of all sidecars and keys.
func (h History) TimeWithoutOutage() (total time.Duration) {
	from := h.Start
	for _, f := range slices.SortedFunc(slices.Values(h.Faults), func(a, b Fault) int { return cmp.Compare(a.Start, b.Start) }) {
		if f.Impact == Outage && f.Sidecar == AllSidecars && f.Key == "" && f.Affects == nil {
			total += max(0, f.Start.Sub(from))
			from = max(from, f.End)
		}
	}
	return total + max(0, h.End.Sub(from))
}

// AffectedMessages returns how many messages the faults of each proxy have met.
func (h History) AffectedMessages() map[string]int {
	messages := make(map[string]int)
	for _, f := range h.Faults {
		if f.Proxy != "" {
			messages[f.Proxy] += f.Messages
		}
	}
	return messages
}

// checkFaults finds that the faults of a proxy met no traffic. A single one may, for
// example while its sidecar is paused. The helpers verify the faults of processes.
func checkFaults(h History) (found []Violation) {
	messages := h.AffectedMessages()
	for _, proxy := range slices.Sorted(maps.Keys(messages)) {
		if messages[proxy] == 0 {
			found = append(found, timingViolation(nil, "the faults of the %s affected no message", proxy))
		}
	}
	return found
}

// Counts counts what happened on the keys with a prefix, without the final probes.
func (h History) Counts(keyPrefix string) Counts {
	h.Claims = slices.DeleteFunc(slices.Clone(h.Claims), func(c Claim) bool {
		return !strings.HasPrefix(c.Key, keyPrefix) || c.acquire().Start > h.End
	})

	handedOver := make(map[int]bool)
	joined := make(map[int]bool)
	regranted := make(map[int]bool)
	previous := make(map[int]Claim)
	for earlier, later := range h.grantPairs {
		previous[later.ID] = earlier
		if h.replacesLostLock(earlier, later) {
			regranted[earlier.ID] = true
		}
		holdEnd := h.promised(earlier).End
		switch request := later.acquire(); {
		case holdEnd > request.End:
			joined[later.ID] = true
		case holdEnd > request.Start && later.Wait > 0:
			handedOver[later.ID] = true
		}
	}

	counts := make(Counts)
	for _, c := range h.Claims {
		granted := c.Token != 0
		old, afterOld := h.IsOld(c.Sidecar), h.IsOld(previous[c.ID].Sidecar)
		for count, happened := range map[Count]bool{
			Grants:     granted,
			Releases:   granted && c.got(Release, http.StatusNoContent),
			HandOvers:  handedOver[c.ID],
			Joins:      joined[c.ID],
			Refusals:   c.got(Acquire, http.StatusConflict),
			Failures:   c.got(Acquire, http.StatusServiceUnavailable),
			Renewals:   c.wasExtended(),
			Patches:    c.got(Patch, http.StatusOK),
			Commands:   c.has(Command),
			Resets:     granted && c.has(Reset),
			HalfCloses: !granted && c.has(HalfClose),
			Regrants:   regranted[c.ID],
			Recoveries: h.wasRecovered(c),
			ToOld:      handedOver[c.ID] && old && !afterOld,
			FromOld:    handedOver[c.ID] && !old && afterOld,
		} {
			if happened {
				counts[count]++
			}
		}
	}

	for _, claims := range h.claimsByKey() {
		if _, ok := h.operations(claims); ok {
			counts[Linearized] += len(claims)
		}
	}

	// A stall suspends the liveness checks, but is no fault of the workload.
	h.Faults = slices.DeleteFunc(slices.Clone(h.Faults), func(f Fault) bool { return f.Stall })
	for _, b := range h.undisturbedBystanders() {
		counts[Bystanders]++
		if h.everyFault(func(f Fault) bool { return f.End < b.acquire().Start }) {
			counts[LaterBystanders]++
		}
	}
	for _, c := range h.grants() {
		held := h.promised(c)
		if c.TTL >= SurvivorTTL && h.mustSurvive(c) && h.everyFault(func(f Fault) bool { return held.Start < f.Start && f.End < held.End }) {
			counts[Survivors]++
		}
	}
	return counts
}

// replacesLostLock reports whether a client relied on its lock when a loss of data began, and the
// next grant came while the store would otherwise have kept that lock.
func (h History) replacesLostLock(old, next Claim) bool {
	kept := old.acquire().Start.Add(old.TTL)
	for _, e := range old.Events {
		switch {
		case e.Op == Patch && e.Status == http.StatusOK:
			kept = e.Start.Add(e.TTL)
		case e.Op == Release:
			kept = min(kept, e.Start)
		case e.Op == Command && e.Status == 0: // exec has released the lock
			kept = min(kept, e.End)
		}
	}

	promised := h.promised(old)
	return next.acquire().End < kept && slices.ContainsFunc(h.faultsDuring(old, promised), func(f Fault) bool {
		return f.Effect == LosesData && promised.Start < f.Start && f.Start < next.acquire().End
	})
}

// wasRecovered reports whether a sidecar has promised a validity for a lock of its previous process.
func (h History) wasRecovered(c Claim) bool {
	return slices.ContainsFunc(h.faultsDuring(c, c.lifetime()), func(f Fault) bool {
		promisedLater := func(e Event) bool { return e.Start > f.End && e.ValidUntil != 0 }
		return f.Effect == Restarts && c.acquire().End < f.Start && slices.ContainsFunc(c.Events, promisedLater)
	})
}

// everyFault reports whether there are faults, and all of them meet a condition.
func (h History) everyFault(condition func(Fault) bool) bool {
	return len(h.Faults) > 0 && !slices.ContainsFunc(h.Faults, func(f Fault) bool { return !condition(f) })
}

func (c Claim) has(op Op) bool {
	_, found := c.first(op)
	return found
}

func (c Claim) got(op Op, status int) bool {
	return slices.ContainsFunc(c.Events, func(e Event) bool { return e.Op == op && e.Status == status })
}

// wasExtended reports whether a later promise reached further than the first.
func (c Claim) wasExtended() bool {
	first := slices.IndexFunc(c.Events, func(e Event) bool { return e.ValidUntil != 0 })
	return first >= 0 && slices.ContainsFunc(c.Events, func(e Event) bool { return e.ValidUntil > c.Events[first].ValidUntil })
}
