package history

import (
	"net/http"
	"time"
)

// checkHalfClose finds a half-close that the sidecar did not treat as a close, or
// answered with a success that is not a grant.
func checkHalfClose(h History) (found []Violation) {
	// A sidecar first finishes the store request that is in flight.
	limit := 2*recoveryTime + h.settleTime()

	for _, c := range h.Claims {
		closing, ok := c.first(HalfClose)
		if !ok {
			continue
		}

		if c.acquire().Status == http.StatusOK {
			found = append(found, violation([]Claim{c}, "claim %d got 200 after a half-close, but had no grant", c.ID))
		}
		took := closing.End.Sub(closing.Start)
		if took > limit && h.faultsDuring(c, closing.widen(recoveryTime, 0)).impact() == Harmless {
			found = append(found, timingViolation([]Claim{c}, "the connection of claim %d stayed open for %v after a half-close", c.ID, took))
		}
	}
	return found
}

// checkReset finds that locks without max_hold were renewed after a reset, although no
// client referred to them. Most must be: a starved sidecar can notice a reset too late
// to connect it with the response.
func checkReset(h History) []Violation {
	var renewed []Claim
	total := 0
	for _, c := range h.grants() {
		reference, ok := c.first(Get)
		if !ok || !c.dependsOnReference() || reference.Start < c.acquire().End.Add(c.TTL) {
			continue
		}

		total++
		if reference.Status == http.StatusOK {
			renewed = append(renewed, c)
		}
	}

	if len(renewed) < 3 || len(renewed) <= total/2 {
		return nil
	}
	return []Violation{timingViolation(renewed[:1], "%d of %d locks were renewed after a reset, without a client", len(renewed), total)}
}

// dependsOnReference reports whether a lock is renewed only once a client refers to it.
func (c Claim) dependsOnReference() bool {
	_, reset := c.first(Reset)
	return reset && !c.Bound && c.MaxHold == 0
}

// unrenewedFor returns how long a reset suspended the renewal of a lock.
func (c Claim) unrenewedFor() time.Duration {
	if !c.dependsOnReference() {
		return 0
	}

	for _, e := range c.Events[1:] {
		if e.Status == http.StatusOK {
			return e.End.Sub(c.acquire().End)
		}
	}
	return c.last().End.Sub(c.acquire().End)
}
