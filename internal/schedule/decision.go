package schedule

import (
	"fmt"
	"time"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/base/duration"
	"github.com/locksidecar/locksidecar/internal/store"
)

// decision has all that the response to a request depends on.
type decision struct {
	request
	job progress
	now time.Time // durations count from here, because reading the store takes time
}

// decide applies the first rule that matches.
func (d decision) decide() api.Schedule {
	start, hasAttempt := d.nextAttempt(d.job.attempts)
	switch {
	case !d.needsLatest():
		return d.idle()

	// The client waits for the last attempt's lock, so that someone reports it if that one crashes.
	case !hasAttempt && d.job.running && d.After.Before(d.latest) && !d.isTooLate(d.at):
		return d.due()

	case !hasAttempt:
		return d.drop(d.describeLastAttempt(d.job.attempts))

	case d.isTooLate(d.at):
		return d.drop("the maximum delay of " + duration.Format(d.MaxDelay) + " has passed")

	// Also if the tick's lock is held. Otherwise standbys would keep queueing behind each other.
	case start.After(d.at):
		return d.postpone(start)

	default:
		return d.due()
	}
}

// needsLatest reports whether the latest tick still needs this client. Only the records end a
// tick, so deleting one allows another attempt.
func (d decision) needsLatest() bool {
	return !d.job.pending.After(d.latest) && d.After.Before(d.next)
}

// firstOpenTick returns the earliest tick that has not succeeded, and that the client has not dealt with.
func (d decision) firstOpenTick() time.Time {
	switch {
	case !d.After.IsZero():
		return later(d.job.pending, d.Cron.Next(d.After))
	case !d.job.neverSucceeded:
		return d.job.pending
	case d.job.running || d.job.attempts.used > 0:
		return d.latest // a replica that replaces the running one must be able to take over
	default:
		return d.next
	}
}

// idle ends the latest tick for this client.
func (d decision) idle() api.Schedule {
	return api.Schedule{After: store.TickID(later(d.After, d.latest)), SleepMS: d.sleepUntil(d.next)}
}

// drop is idle with one warning for each client, unless the tick can still succeed.
func (d decision) drop(reason string) api.Schedule {
	response := d.idle()
	if !d.job.running {
		response.Dropped = describeDropped(d.firstOpenTick(), d.latest, reason)
	}
	return response
}

// postpone tells the client to ask for the latest tick again.
func (d decision) postpone(until time.Time) api.Schedule {
	response := d.dropOlderTicks()
	response.SleepMS = d.sleepUntil(until)
	return response
}

func (d decision) due() api.Schedule {
	response := d.dropOlderTicks()
	response.Due = &api.DueTick{
		ID:     store.TickID(d.latest),
		Note:   store.TruncateNote(api.Printable(store.ScheduleNotePrefix + d.Cron.String())),
		WaitMS: roundUpToMillis(d.until(d.lastStart())),
		KeepMS: roundUpToMillis(api.TickRetention(d.until(d.next))),
	}
	return response
}

func (d decision) dropOlderTicks() api.Schedule {
	previous := d.Cron.Latest(d.latest.Add(-time.Second))
	return api.Schedule{
		After:   store.TickID(previous),
		Dropped: describeDropped(d.firstOpenTick(), previous, "the tick "+store.TickID(d.latest)+" is due"),
	}
}

// until returns 0 for a time that has arrived while the store was read.
func (d decision) until(t time.Time) time.Duration { return max(0, t.Sub(d.now)) }

func (d decision) sleepUntil(t time.Time) (ms int64) {
	return max(1, roundUpToMillis(min(d.until(t), maxSleep)))
}

// describeDropped returns "" if the range has no ticks.
func describeDropped(first, last time.Time, reason string) string {
	switch {
	case first.After(last):
		return ""
	case first.Equal(last):
		return fmt.Sprintf("the tick %s has not succeeded, and is dropped because %s", store.TickID(first), reason)
	default:
		return fmt.Sprintf("the ticks from %s to %s have not succeeded, and are dropped because %s", store.TickID(first), store.TickID(last), reason)
	}
}
