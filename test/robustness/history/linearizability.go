package history

import (
	"maps"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// maxUnknown limits the acquisitions with an unknown outcome that are checked per
// key. Each doubles the search, and after one almost any refusal is legal.
const maxUnknown = 4

type stepKind int

const (
	granted stepKind = iota
	refused
	unknown // may have been granted, at any later time
	released
)

type step struct {
	kind     stepKind
	claim    int
	token    int64
	capacity int
}

type lockState struct {
	holders map[int]int // the capacity that each claim accepts; never modified
	token   int64       // the highest so far
}

func (s lockState) admits(op step) bool {
	capacity := op.capacity
	for _, accepted := range s.holders {
		capacity = min(capacity, accepted)
	}
	return len(s.holders) < capacity
}

func (s lockState) with(op step) lockState {
	holders := map[int]int{op.claim: op.capacity}
	maps.Copy(holders, s.holders)
	return lockState{holders, max(s.token, op.token)}
}

func (s lockState) without(op step) lockState {
	holders := maps.Clone(s.holders)
	delete(holders, op.claim)
	return lockState{holders, s.token}
}

func (s lockState) equal(other lockState) bool {
	return s.token == other.token && maps.Equal(s.holders, other.holders)
}

// next returns the states that a single lock can be in after a step. The tokens of
// simultaneous holders are left to checkTokens.
func (s lockState) next(op step) []any {
	admitted := s.admits(op)
	switch {
	case op.kind == granted && admitted && (op.token > s.token || len(s.holders) > 0):
		return []any{s.with(op)}
	case op.kind == granted, op.kind == refused && admitted:
		return nil
	case op.kind == unknown && admitted:
		return []any{s, s.with(op)}
	case op.kind == released:
		return []any{s.without(op)}
	default:
		return []any{s}
	}
}

var lockModel = (&porcupine.NondeterministicModel{
	Init:  func() []any { return []any{lockState{}} },
	Step:  func(state, input, _ any) []any { return state.(lockState).next(input.(step)) },
	Equal: func(a, b any) bool { return a.(lockState).equal(b.(lockState)) },
}).ToModel()

// checkLinearizability finds responses that no single lock could have given, such
// as the refusal of a free permit. It covers keys on which clients only try and
// release: clients cannot observe when a waiter is granted or a min_hold ends.
func checkLinearizability(h History) (found []Violation) {
	byKey := h.claimsByKey()
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		operations, ok := h.operations(byKey[key])
		if ok && !porcupine.CheckOperations(lockModel, operations) {
			found = append(found, violation(byKey[key], "no single lock gives the responses for %s", key))
		}
	}
	return found
}

func (h History) claimsByKey() map[string][]Claim {
	byKey := make(map[string][]Claim)
	for _, c := range h.Claims {
		byKey[c.Key] = append(byKey[c.Key], c)
	}
	return byKey
}

// operations translates the claims of one key, if the model applies to them.
func (h History) operations(claims []Claim) (operations []porcupine.Operation, ok bool) {
	add := func(kind stepKind, c Claim, span Span) {
		operations = append(operations, porcupine.Operation{
			Input:  step{kind, c.ID, c.Token, c.Limit.Capacity()},
			Call:   int64(span.Start),
			Return: int64(span.End),
		})
	}

	unknowns := 0
	for _, c := range claims {
		during := h.faultsDuring(c, c.lifetime().widen(0, c.TTL))
		if c.Terms != (Terms{TTL: c.TTL, Limit: c.Limit}) || during.have(Breaks) || during.have(LosesData) && h.Guard == 0 {
			return nil, false
		}

		switch {
		case c.Token != 0:
			ending := Span{h.promised(c).End, math.MaxInt64}
			if c.last().Status == http.StatusNoContent {
				ending.End = c.last().End
			}
			add(granted, c, c.acquire().Span)
			add(released, c, ending)
		case c.acquire().Status == http.StatusConflict:
			if !h.mayMeetDelayedAttempt(c, claims) && !h.mayBeWithheld(c, claims) {
				add(refused, c, c.acquire().Span)
			}
		default:
			unknowns++
			add(unknown, c, Span{c.acquire().Start, math.MaxInt64})
			add(released, c, Span{c.acquire().Start, math.MaxInt64})
		}
	}
	return operations, unknowns <= maxUnknown
}

// mayMeetDelayedAttempt reports whether another refusal was slow enough to have been a retry. Its
// first attempt can still reach the store, and holds the lock until the sidecar has released that.
func (h History) mayMeetDelayedAttempt(refusal Claim, claims []Claim) bool {
	return slices.ContainsFunc(claims, func(other Claim) bool {
		request := other.acquire()
		slow := request.End.Sub(request.Start) > h.settleTime()
		return other.ID != refusal.ID && request.Status == http.StatusConflict && slow &&
			refusal.acquire().overlaps(request.widen(0, other.TTL))
	})
}

// mayBeWithheld reports whether a sidecar that has seen a slow store may have taken a holder's
// renewal for late. It then grants no other permit; see docs/operate/operations.md#a-distant-or-slow-store.
func (h History) mayBeWithheld(refusal Claim, claims []Claim) bool {
	// A slow read counts for 5 s, and one that a fault has delayed can end as long after the fault.
	const afterFault = 10 * time.Second

	request := refusal.acquire().Span
	if !h.Records || h.faultsDuring(refusal, request.widen(afterFault, 0)).impact() == Harmless {
		return false
	}

	// A sidecar keeps a reading of the clock until its next response.
	wrongClock := h.faultsDuring(refusal, request.widen(h.settleTime(), 0)).have(SkewsClock)
	return slices.ContainsFunc(claims, func(other Claim) bool {
		released := other.last().Status == http.StatusNoContent && other.last().End < request.Start
		mayHold := other.acquire().Status != http.StatusConflict && other.acquire().Start < request.End && !released
		return mayHold && canShare(refusal, other) && (wrongClock || request.End.Sub(other.acquire().Start) > other.TTL/3)
	})
}
