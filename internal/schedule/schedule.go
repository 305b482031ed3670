// Package schedule decides which tick of a scheduled job is due. It has the rules that all
// clients share, so that none of them parses an expression or reads a clock. It writes only the
// records of attempts: a client runs the tick under the locks of exec --cron, which provide the
// exclusion.
//
// A client asks again at least once a minute, and once more when it holds both locks. That
// covers clock steps and suspended machines, which a timer does not notice.
package schedule

import (
	"context"
	"time"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/base/duration"
	"github.com/locksidecar/locksidecar/internal/cron"
	"github.com/locksidecar/locksidecar/internal/store"
)

const (
	// maxSleep is the longest time between two requests of an idle client.
	maxSleep = time.Minute

	// maxClockLead is how far a tick that has run may lie in the future. A later one stems from a
	// wrong clock, and must not stop the job until that time comes.
	maxClockLead = time.Hour
)

// Query is a client's request.
type Query struct {
	Key      store.Key
	Cron     *cron.Schedule
	After    time.Time     // the client has dealt with all ticks up to this time; zero when it starts
	MaxDelay time.Duration // no run starts later than this after its tick; 0 for no limit

	Attempts   int           // the limit for a tick's starts by all clients
	RetryDelay time.Duration // between the starts of the first two attempts; it then doubles
	HeldTick   time.Time     // the tick whose lock the client holds
}

// Check returns the tick that is due, or how long to sleep. Its errors are those of the store.
func (t *Tracker) Check(ctx context.Context, q Query) (api.Schedule, error) {
	d, err := t.newDecision(ctx, q)
	if err != nil {
		return api.Schedule{}, err
	}

	response := d.decide()
	if response.Due != nil && q.HeldTick.IsZero() {
		if until := t.offerAttempt(d); until.After(d.now) {
			return d.postpone(until), nil
		}
	}
	return response, nil
}

// StartAttempt is Check for a client that holds both locks. If q.HeldTick is due, it records an
// attempt. ttl is that of the client's locks.
func (t *Tracker) StartAttempt(ctx context.Context, q Query, ttl time.Duration) (api.Schedule, error) {
	d, err := t.newDecision(ctx, q)
	if err != nil {
		return api.Schedule{}, err
	}

	response := d.decide()
	if response.Due == nil || !d.holdsLatest() {
		return response, nil
	}

	response.Due.Attempt = d.job.attempts.used + 1
	if err := t.recordAttempt(ctx, d.request, *response.Due, ttl); err != nil {
		return api.Schedule{}, err
	}
	return response, nil
}

func (t *Tracker) newDecision(ctx context.Context, q Query) (decision, error) {
	r := newRequest(q, t.cfg.Now())
	job, err := t.progress(ctx, r)
	return decision{request: r, job: job, now: t.cfg.Now()}, err
}

// request is a Query, and the ticks around the time of its arrival.
type request struct {
	Query
	at, latest, next time.Time
}

func newRequest(q Query, now time.Time) request {
	if q.After.Sub(now) > maxClockLead {
		q.After = time.Time{}
	}
	return request{Query: q, at: now, latest: q.Cron.Latest(now), next: q.Cron.Next(now)}
}

// holdsLatest is false if another tick has arrived while the client waited for its locks.
func (r request) holdsLatest() bool { return !r.HeldTick.IsZero() && r.HeldTick.Equal(r.latest) }

// isTooLate reports whether the maximum delay forbids a run of the latest tick at the given time.
func (r request) isTooLate(start time.Time) bool {
	return r.MaxDelay > 0 && start.Sub(r.latest) > r.MaxDelay
}

// lastStart returns the time until which the latest tick can start.
func (r request) lastStart() time.Time {
	if r.isTooLate(r.next) {
		return r.latest.Add(r.MaxDelay)
	}
	return r.next
}

// roundUpToMillis keeps a client from asking just before a tick. d must not be negative.
func roundUpToMillis(d time.Duration) int64 {
	return duration.SaturatingAdd(d, time.Millisecond-1).Milliseconds()
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
