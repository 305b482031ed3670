package schedule

import (
	"context"
	"time"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/store"
)

// progress is what is known about a job's runs.
type progress struct {
	pending time.Time // the first tick that has not succeeded

	// These are set only if the store was read.
	neverSucceeded bool
	running        bool     // another client holds the lock of the latest tick
	attempts       attempts // at the latest tick, unless it has succeeded
}

// progress reads the store only if the remembered result may be outdated.
func (t *Tracker) progress(ctx context.Context, r request) (progress, error) {
	remembered := t.recall(r.Query)
	switch {
	case r.After.IsZero(): // a client that starts always reads

	case remembered.Equal(r.next):
		return progress{pending: r.next}, nil

	case remembered.Equal(r.latest) && r.isNewTick() && r.HeldTick.IsZero() && !t.hasOffered(r):
		return progress{pending: r.latest}, nil // the client asks again under the tick's lock

	case remembered.Equal(r.latest) && r.isNewTick():
		// Only the holder of the tick's lock knows that an attempt is neither running nor done.
		recorded, err := t.readAttempts(ctx, r)
		if err != nil || recorded.used == 0 || r.holdsLatest() {
			return progress{pending: r.latest, attempts: recorded}, err
		}
	}

	job, err := t.readProgress(ctx, r, remembered)
	if err == nil {
		t.remember(r.Query, job.pending)
	}
	return job, err
}

// isNewTick reports whether the client can try the latest tick unchecked: if it has succeeded
// elsewhere, the client finds its done record. An older record may have expired, because its
// writer can have another expression.
func (r request) isNewTick() bool {
	return r.After.Before(r.latest) && r.at.Sub(r.latest) < api.KeepAfterNextTick/2 && !r.isTooLate(r.at)
}

func (t *Tracker) readProgress(ctx context.Context, r request, remembered time.Time) (progress, error) {
	var recorded attempts
	succeeded, held, err := t.readSuccess(ctx, r.Key, r.latest)
	if err == nil && succeeded.Before(r.latest) {
		recorded, err = t.readAttempts(ctx, r)
	}

	// An attempt that has started between these reads would look as if it had failed.
	if err == nil && recorded.used > 0 && !held {
		succeeded, held, err = t.readSuccess(ctx, r.Key, r.latest)
	}
	if err != nil {
		return progress{}, err
	}

	return progress{
		pending:        r.pendingTick(succeeded, remembered, held || recorded.used > 0),
		neverSucceeded: succeeded.IsZero(),
		running:        held && !r.holdsLatest(),
		attempts:       recorded,
	}, nil
}

// pendingTick returns the first tick that has not succeeded. Until a job has succeeded with this
// expression, nothing says since when it has had it, so only the ticks that a client has seen count.
// hasBegun means that a client has taken up the latest tick.
//
// A new expression that includes the last successful tick looks unchanged. If a job moves at noon
// from daily at 03:00 to hourly, its ticks since 04:00 therefore count as missed.
func (r request) pendingTick(succeeded, remembered time.Time, hasBegun bool) time.Time {
	switch {
	case succeeded.IsZero(): // a new job waits for its next tick
		return r.firstSeenTick(remembered, hasBegun)

	case r.Cron.Latest(succeeded).Equal(succeeded):
		return r.Cron.Next(succeeded)

	default: // a changed expression starts with its latest tick
		return later(r.Cron.Next(succeeded), r.firstSeenTick(remembered, hasBegun || !r.isTooLate(r.at)))
	}
}

// firstSeenTick returns the earliest tick at which the job is known to have had this expression.
func (r request) firstSeenTick(remembered time.Time, includesLatest bool) time.Time {
	switch {
	case !remembered.IsZero() && !remembered.After(r.latest):
		return remembered
	case includesLatest:
		return r.latest
	case !r.After.IsZero():
		return r.Cron.Next(r.After)
	default:
		return r.next
	}
}

// readSuccess returns the time up to which the job has succeeded, or zero.
//
// If the clocks of both the host and the store were ahead, the last success lies in the future,
// and the job waits for the tick after it. The monitor of status --cron reports that.
func (t *Tracker) readSuccess(ctx context.Context, job store.Key, latest time.Time) (succeeded time.Time, running bool, err error) {
	run, err := store.RunKey(job, store.TickID(latest))
	if err != nil {
		return time.Time{}, false, err
	}
	t.cfg.ResumeStore(ctx)

	// The done record comes first, because a run stores it before its last success.
	grants, err := t.cfg.Locks.Holders(ctx, run)
	if err != nil {
		return time.Time{}, false, err
	}
	if len(grants) > 0 && grants[0].State == store.LockMinHold {
		return latest, false, nil
	}
	running = len(grants) > 0

	last, err := t.cfg.Locks.LastSuccess(ctx, job)
	if err != nil || last == nil {
		return time.Time{}, running, err
	}

	tick, err := time.Parse(time.RFC3339, last.ID)
	switch {
	case err != nil:
		return time.Time{}, running, nil // a run of exec --id says nothing about ticks
	case tick.Sub(last.At) > maxClockLead:
		return last.At, running, nil
	}
	return tick, running, nil
}
