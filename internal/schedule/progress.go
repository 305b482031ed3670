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
	running        bool // a client holds the lock of the latest tick
}

// progress reads the store only if the remembered result may be outdated. A healthy schedule
// costs one read per tick, after the run.
func (t *Tracker) progress(ctx context.Context, r request) (progress, error) {
	remembered, hasRoom := t.recall(r.Query)
	if r.needsNoRead(remembered) {
		return progress{pending: remembered}, nil
	}

	if !hasRoom && !r.After.Before(r.latest) {
		return progress{pending: r.next}, nil // nothing is due, and the read would serve only the metric
	}

	succeeded, running, err := t.read(ctx, r.Key, r.latest)
	if err != nil {
		return progress{}, err
	}

	job := progress{pending: r.pendingTick(succeeded, remembered, running), neverSucceeded: succeeded.IsZero(), running: running}
	t.remember(r.Query, job.pending)
	return job, nil
}

// pendingTick returns the first tick that has not succeeded. Until a job has succeeded with this
// expression, nothing says since when it has had it, so only the ticks that a client has met count.
func (r request) pendingTick(succeeded, remembered time.Time, running bool) time.Time {
	var unfinished time.Time
	if !succeeded.IsZero() {
		unfinished = r.Cron.Next(succeeded)
		if r.Cron.Latest(succeeded).Equal(succeeded) {
			return unfinished
		}
	}

	met := r.next
	switch {
	case !remembered.IsZero() && !remembered.After(r.latest):
		met = remembered
	case running, !succeeded.IsZero() && !r.isTooLate(r.at):
		met = r.latest
	case !r.After.IsZero():
		met = r.Cron.Next(r.After)
	}
	return later(unfinished, met)
}

// needsNoRead reports whether the remembered pending tick is enough to respond.
func (r request) needsNoRead(pending time.Time) bool {
	if r.After.IsZero() {
		return false
	}
	if pending.Equal(r.next) {
		return true
	}

	// If the tick has just succeeded elsewhere, the client finds its done record. An older record
	// may have expired, because its writer can have another expression.
	isRecent := r.at.Sub(r.latest) < api.KeepAfterNextTick/2 && !r.isTooLate(r.at)
	return pending.Equal(r.latest) && r.After.Before(r.latest) && isRecent
}

// read returns the time up to which the job has succeeded, or zero.
func (t *Tracker) read(ctx context.Context, job store.Key, latest time.Time) (succeeded time.Time, running bool, err error) {
	run, err := store.RunKey(job, runID(latest))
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
