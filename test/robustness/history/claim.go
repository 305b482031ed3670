package history

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/store"
)

// Terms are the parameters of an acquisition.
type Terms struct {
	TTL, Wait        time.Duration
	MinHold, MaxHold time.Duration
	Limit            store.Limit
	Bound            bool // bind=connection
	NoRenew          bool // renew=false
	Exec             bool // acquired by locksidecar exec
}

// Claim is one attempt to acquire a lock, with everything that followed from it.
type Claim struct {
	Terms
	ID      int
	Key     string
	Sidecar int
	Token   int64   // the fencing token; 0 if the lock was not granted
	Events  []Event // in order; the first is the Acquire

	// MustSucceed marks a claim whose failure means that there is no progress.
	MustSucceed bool

	// Bystander marks the only holder (without Wait) and the only waiter of a key.
	Bystander bool

	// Direct marks exec --direct, which uses only the sidecar's links.
	Direct bool
}

// Op is the kind of an event.
type Op string

const (
	Acquire Op = "acquire"
	Get     Op = "get"
	Patch   Op = "patch"
	Release Op = "release" // a DELETE, or the client closing its stream
	Stream  Op = "event"   // a server-sent event; Code is its name
	Command Op = "command" // the command of exec ran; Status is exec's exit code

	// The client ended the connection of its Acquire. A HalfClose lasts until the sidecar
	// has closed its side too.
	Reset     Op = "reset"
	HalfClose Op = "half-close"
)

// Event spans the time from before a request was sent until after its response
// was read.
type Event struct {
	Span
	Op         Op
	TTL        time.Duration // requested by a Patch
	Status     int           // 0 if there was no response
	Code       string
	Cause      string        // of a loss
	ValidUntil clock.Instant // 0 if the response promised nothing
	OverRate   bool          // the response names the limit on acquisitions per second
}

func (c Claim) acquire() Event { return c.Events[0] }

func (c Claim) last() Event { return c.Events[len(c.Events)-1] }

func (c Claim) lifetime() Span { return Span{c.acquire().Start, c.last().End} }

// canShare reports whether two claims may hold a lock at the same time.
func canShare(a, b Claim) bool { return a.Limit != store.Exclusive && b.Limit != store.Exclusive }

func (c Claim) first(op Op) (Event, bool) {
	for _, e := range c.Events {
		if e.Op == op {
			return e, true
		}
	}
	return Event{}, false
}

// loss returns the first event that reported the lock as no longer held.
func (c Claim) loss() (Event, bool) {
	released := false
	for _, e := range c.Events {
		if e.Code == "lost" || e.Status == http.StatusNotFound && !released {
			return e, true
		}
		released = released || e.Op == Release
	}
	return Event{}, false
}

// ttlRange returns the shortest and the longest TTL that the client requested.
func (c Claim) ttlRange() (shortest, longest time.Duration) {
	ttls := []time.Duration{c.TTL}
	for _, e := range c.Events {
		if e.TTL > 0 {
			ttls = append(ttls, e.TTL)
		}
	}
	return slices.Min(ttls), slices.Max(ttls)
}

// validUntil returns the latest validity that any of the events promised. A
// PATCH replaces earlier promises, unless the client knows that it failed.
func validUntil(events []Event) clock.Instant {
	var latest clock.Instant
	for _, e := range events {
		if e.Op == Patch && (e.Status == http.StatusOK || e.Status == 0) {
			latest = min(latest, e.Start)
		}
		latest = max(latest, e.ValidUntil)
	}
	return latest
}

// killLatency is how late the scheduler may run the process that kills a command.
const killLatency = 250 * time.Millisecond

// promised returns the time during which the client was entitled to rely on its
// lock. A slow client only makes it shorter, so load cannot fake an overlap. The
// span is empty (End <= Start) if the grant arrived after its validity.
func (h History) promised(c Claim) Span {
	if command, ok := c.first(Command); ok {
		if command.Status != 0 {
			return command.widen(0, -killLatency)
		}
		return command.Span
	}

	span := Span{c.acquire().End, validUntil(c.Events)}
	if release, ok := c.first(Release); ok {
		span.End = min(span.End, release.Start)
	}

	// A shutdown withdraws earlier promises. Bound clients get a new one.
	draining := slices.IndexFunc(c.Events, func(e Event) bool { return e.Code == "draining" })
	for _, f := range h.faultsDuring(c, Span{c.acquire().Start, span.End}) {
		switch {
		case f.Effect == DropsAll && draining >= 0:
			span.End = min(span.End, validUntil(c.Events[draining:]))
		case f.Effect == DropsAll, f.Effect == DropsUnbound && !c.Bound:
			span.End = min(span.End, f.Start)
		}
	}
	return span
}

// grants returns the granted claims in the order in which the responses arrived.
func (h History) grants() []Claim {
	granted := slices.DeleteFunc(slices.Clone(h.Claims), func(c Claim) bool { return c.Token == 0 })
	slices.SortFunc(granted, func(a, b Claim) int {
		return cmp.Compare(a.acquire().End, b.acquire().End)
	})
	return granted
}

// grantPairs yields every two grants of one key, in the order of grants.
func (h History) grantPairs(yield func(earlier, later Claim) bool) {
	seen := make(map[string][]Claim)
	for _, later := range h.grants() {
		for _, earlier := range seen[later.Key] {
			if !yield(earlier, later) {
				return
			}
		}
		seen[later.Key] = append(seen[later.Key], later)
	}
}
