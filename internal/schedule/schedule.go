// Package schedule decides which tick of a scheduled job is due. It has the rules that all
// clients share, so that none of them parses an expression or reads a clock. It only reads the
// store: a client runs the tick under the locks of exec --cron, which provide the exclusion.
//
// A client asks again at least once a minute, and once more when it holds both locks. That
// covers clock steps and suspended machines, which a timer does not notice.
package schedule

import (
	"context"
	"fmt"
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
}

// Check returns the tick that is due, or how long to sleep. Its errors are those of the store.
func (t *Tracker) Check(ctx context.Context, q Query) (api.Schedule, error) {
	now := t.cfg.Now()
	if q.After.Sub(now) > maxClockLead {
		q.After = time.Time{}
	}
	r := request{Query: q, at: now, latest: q.Cron.Latest(now), next: q.Cron.Next(now)}

	job, err := t.progress(ctx, r)
	if err != nil {
		return api.Schedule{}, err
	}
	return r.decide(job, t.cfg.Now()), nil
}

// request is a Query, and the ticks around the time of its arrival.
type request struct {
	Query
	at, latest, next time.Time
}

// decide applies the rules. Durations count from now, because reading the store takes time.
func (r request) decide(job progress, now time.Time) api.Schedule {
	latest, next := r.latest, r.next
	untilNext := max(0, next.Sub(now)) // the tick may have arrived during the read

	// first is the earliest tick that still needs this client.
	first := job.pending
	switch {
	case !r.After.IsZero():
		first = later(first, r.Cron.Next(r.After))
	case job.neverSucceeded && job.running:
		first = latest // a replica that replaces the running one must be able to take over
	case job.neverSucceeded:
		first = next
	}

	idle := api.Schedule{
		After:   runID(later(r.After, latest)),
		SleepMS: max(1, roundUpToMillis(min(untilNext, maxSleep))),
	}
	switch {
	case first.After(latest):
		return idle
	case r.isTooLate(r.at) && job.running:
		return idle
	case r.isTooLate(r.at):
		idle.Dropped = describeDropped(first, latest, "the maximum delay of "+duration.Format(r.MaxDelay)+" has passed")
		return idle
	}

	lastStart := next
	if r.isTooLate(next) {
		lastStart = latest.Add(r.MaxDelay)
	}
	previous := r.Cron.Latest(latest.Add(-time.Second))
	response := api.Schedule{
		After: runID(previous),
		Due: &api.DueTick{
			ID:     runID(latest),
			Note:   fmt.Sprintf("%.*s", api.MaxNoteLength, api.Printable(api.ScheduleNotePrefix+r.Cron.String())),
			WaitMS: roundUpToMillis(max(0, lastStart.Sub(now))),
			KeepMS: roundUpToMillis(api.TickRetention(untilNext)),
		},
	}
	if first.Before(latest) {
		response.Dropped = describeDropped(first, previous, "the tick "+runID(latest)+" is due")
	}
	return response
}

// isTooLate reports whether a run of the latest tick must not start at the given time.
func (r request) isTooLate(start time.Time) bool {
	return r.MaxDelay > 0 && start.Sub(r.latest) > r.MaxDelay
}

func describeDropped(first, last time.Time, reason string) string {
	if first.Equal(last) {
		return fmt.Sprintf("the tick %s has not succeeded, and is dropped because %s", runID(first), reason)
	}
	return fmt.Sprintf("the ticks from %s to %s have not succeeded, and are dropped because %s", runID(first), runID(last), reason)
}

// runID returns the ID under which exec --cron runs a tick.
func runID(tick time.Time) string { return tick.UTC().Format(time.RFC3339) }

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
