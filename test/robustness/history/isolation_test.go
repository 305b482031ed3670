package history

import (
	"fmt"
	"net/http"
	"slices"
	"time"
)

// onlyOn limits the latest fault to one key.
func (h History) onlyOn(key string) History {
	h.Faults[len(h.Faults)-1].Affects = func(k string) bool { return k == key }
	return h
}

func (h History) stalled(start, end float64) History {
	h = h.under(Outage, NoEffect, start, end)
	h.Faults[len(h.Faults)-1].Stall = true
	return h
}

func (h History) transient(start, end float64) History {
	h = h.under(Survivable, NoEffect, start, end)
	h.Faults[len(h.Faults)-1].Transient = true
	return h
}

func bystanders(claims ...Claim) History {
	for i := range claims {
		claims[i].Bystander = true
	}
	return of(claims...)
}

// isolationExamples cover locks that a fault must not affect.
func isolationExamples() map[string][]example {
	handOver := func(served float64) History {
		return bystanders(grant(1, 1, release(8)), grant(served, 2).waitingSince(2))
	}
	stuck := handOver(20)
	holderPaused := handOver(20).under(Outage, NoEffect, 7, 19)
	holderPaused.Claims[1].Sidecar = 1

	refusals := func(seconds int) History {
		var claims []Claim
		for i := range 10 * seconds {
			c := refusal(float64(i)/10, http.StatusTooManyRequests)
			c.Key = fmt.Sprint(i)
			claims = append(claims, c)
		}
		return bystanders(claims...)
	}
	expired := of(grant(1, 1, lost(10)))

	return map[string][]example{
		"bystanders": {
			{"prompt hand-over", handOver(8.1), false},
			{"one short delay", handOver(12), false},
			{"long delay", stuck, true},
			{"fault of another key", stuck.under(Outage, NoEffect, 3, 19).onlyOn("other"), true},
			{"fault of this key", stuck.under(Outage, NoEffect, 3, 4).onlyOn("k"), false},
			{"fault of the holder's sidecar", holderPaused, false},
			{"earlier stall", stuck.stalled(3, 4), true},
			{"stall", stuck.stalled(8, 19), false},
			{"earlier transient fault", stuck.transient(3, 4), true},
			{"recovery from a transient fault", stuck.transient(3, 6), false},
			{"refused briefly", refusals(3), false},
			{"refused for long", refusals(8), true},
		},
		"survival": {
			{"outage of another key", expired.under(Outage, NoEffect, 3, 11).onlyOn("other"), true},
			{"outage of this key", expired.under(Outage, NoEffect, 3, 11).onlyOn("k"), false},
		},
	}
}

// disconnectExamples cover connections that end with a reset or a half-close.
func disconnectExamples() map[string][]example {
	reset := response(Reset, 1.01, 0)
	bounded := Terms{MaxHold: time.Minute}
	expired := grant(1, 1, reset, lost(12))
	renewed := grant(1, 1, reset, promise(Get, 12, 20))
	times := func(n int, c Claim) []Claim { return slices.Repeat([]Claim{c}, n) }

	halfClosed := func(status int, closed float64) History {
		c := refusal(1, status)
		c.Events = append(c.Events, Event{Op: HalfClose, Span: span(2, closed)})
		return of(c)
	}
	gone := halfClosed(http.StatusBadRequest, 2.1)
	gone.Claims[0].Events[0].Code = "caller_gone"

	return map[string][]example{
		"crashes": {
			{"caller_gone after a half-close", gone, false},
			{"another 400 after a half-close", halfClosed(http.StatusBadRequest, 2.1), true},
		},
		"overlap": {
			{"grant after a reset", of(grant(1, 1, reset), grant(2, 2)), true},
		},
		"survival": {
			{"reset", of(expired), false},
			{"reset with max_hold", of(expired.with(bounded)), true},
			{"reset and a reference", of(grant(1, 1, reset, promise(Get, 3, 10), lost(12))), true},
			{"end of max_hold", of(grant(1, 1, lost(10)).with(Terms{MaxHold: 10 * time.Second})), false},
		},
		"reset": {
			{"expired", of(times(6, expired)...), false},
			{"renewed", of(times(6, renewed)...), true},
			{"renewed with max_hold", of(times(6, renewed.with(bounded))...), false},
			{"renewed after a reference", of(times(6, grant(1, 1, reset, promise(Get, 3, 10), promise(Get, 12, 20)))...), false},
			{"one noticed late", of(renewed, grant(1, 1, reset, response(Get, 12, http.StatusGone))), false},
		},
		"half-close": {
			{"closed", halfClosed(0, 2.1), false},
			{"still waiting", halfClosed(0, 15), true},
			{"paused sidecar", halfClosed(0, 15).under(Outage, NoEffect, 1, 14), false},
			{"200 without a grant", halfClosed(http.StatusOK, 2.1), true},
		},
	}
}
