package schedule

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/store"
)

const (
	// listConcurrency leaves most of a store's connections to renewals. A schedule costs about seven reads.
	listConcurrency = 2

	// listTime is how long a listing begins to read further schedules.
	listTime = 30 * time.Second
)

var errListTimeout = &store.Error{Reason: store.ReasonBusy, Certain: true, Err: store.Public("the listing has run out of time; ask for this key alone")}

// listOrder puts the jobs that need attention first.
var listOrder = []api.ScheduleState{
	api.ScheduleFailed, api.ScheduleOverdue, api.ScheduleUnknown, api.ScheduleRetrying, api.SchedulePaused,
	api.ScheduleRunning, api.ScheduleDue, api.ScheduleIdle,
}

// Status describes one schedule. The caller converts the last two fields for its client.
type Status struct {
	api.ScheduleStatus
	Success *store.StoredSuccess // nil if none is recorded
	Err     error                // why the state is unknown
}

// List reads the state of the schedules of this sidecar's clients: all, or those of one key. It
// remembers nothing, so an observer cannot change which tick runs, or keep a removed job listed.
func (t *Tracker) List(ctx context.Context, key store.Key) []Status {
	schedules := t.listed(key)
	list := make([]Status, len(schedules))
	deadline := time.Now().Add(listTime)

	var workers sync.WaitGroup
	for worker := range listConcurrency {
		workers.Go(func() {
			var failure error // after one, each further read could take a whole timeout
			for i := worker; i < len(list); i += listConcurrency {
				if time.Now().After(deadline) && failure == nil {
					failure = errListTimeout
				}

				list[i] = t.status(ctx, schedules[i], cmp.Or(failure, ctx.Err()))
				if !errors.Is(list[i].Err, store.ErrKeyConflict) {
					failure = list[i].Err
				}
			}
		})
	}
	workers.Wait()

	slices.SortFunc(list, func(a, b Status) int {
		return cmp.Or(slices.Index(listOrder, a.State)-slices.Index(listOrder, b.State), cmp.Compare(a.Key, b.Key), cmp.Compare(a.Cron, b.Cron))
	})
	return list
}

// listed copies the schedules, with the oldest pending tick first in case the time runs out.
func (t *Tracker) listed(key store.Key) (schedules []tracked) {
	runs := t.localRuns()

	t.mu.Lock()
	defer t.mu.Unlock()

	lastAsked := make(map[store.Key]time.Time)
	for id, s := range t.tracked {
		lastAsked[id.key] = later(lastAsked[id.key], s.asked)
	}

	for id, s := range t.tracked {
		isReplaced := time.Since(s.asked) > maxSleep && lastAsked[id.key].After(s.asked)
		isActive := runs.hasTick(id.key, s.Cron) || !t.isSilentLocked(s) && !isReplaced
		if isActive && (key == "" || key == id.key) {
			schedules = append(schedules, *s)
		}
	}
	slices.SortFunc(schedules, func(a, b tracked) int { return a.pending.Compare(b.pending) })
	return schedules
}

// status reads one schedule, unless failure is set.
func (t *Tracker) status(ctx context.Context, s tracked, failure error) Status {
	v := view{request: newRequest(s.Query, t.cfg.Now()), trackedFor: time.Since(s.since), silentFor: time.Since(s.asked)}
	v.HeldTick = time.Time{}
	if failure == nil {
		failure = t.readView(ctx, &v, s.pending)
	}

	status := Status{Err: failure}
	status.ScheduleStatus = api.ScheduleStatus{
		Key:      v.Key,
		Cron:     api.Printable(v.Cron.String()),
		State:    api.ScheduleUnknown,
		Attempts: v.Attempts,
		NextTick: store.TickID(v.next),
	}
	if failure == nil {
		status.Success = v.success
		v.describe(&status.ScheduleStatus)
	}
	return status
}

// view is what the store has of one schedule.
type view struct {
	request
	trackedFor time.Duration
	silentFor  time.Duration // since a client's last request

	job      progress
	key      store.Grant // zero if the key is free
	success  *store.StoredSuccess
	runBegan time.Time // of the last success; zero if unknown
}

func (t *Tracker) readView(ctx context.Context, v *view, remembered time.Time) (err error) {
	v.job, err = t.readProgress(ctx, v.request, remembered)
	if err != nil {
		return err
	}

	grants, err := t.cfg.Locks.Holders(ctx, v.Key)
	if err != nil {
		return err
	}
	if len(grants) > 0 {
		v.key = grants[0]
	}

	v.success, err = t.cfg.Locks.LastSuccess(ctx, v.Key)
	if err != nil || v.success == nil {
		return err
	}
	v.runBegan, err = t.readStart(ctx, v.request, v.success.ID)
	return err
}

// readStart returns when a successful run began, or zero if its done record has expired. The done
// record dates from before the wait for the key, and the record of an attempt from after it.
func (t *Tracker) readStart(ctx context.Context, r request, id string) (time.Time, error) {
	tick, parseErr := time.Parse(time.RFC3339, id)
	run, keyErr := store.RunKey(r.Key, id)
	if parseErr != nil || keyErr != nil {
		return time.Time{}, nil // the run was not one of this schedule
	}

	done, err := t.cfg.Locks.Holders(ctx, run)
	if err != nil || len(done) == 0 || done[0].State != store.LockMinHold || done[0].Holder == nil {
		return time.Time{}, err
	}

	r.latest = tick
	recorded, err := t.readAttempts(ctx, r)
	return later(done[0].Holder.Since, recorded.last.Since), err
}

// state returns the first state that applies. A client asks at least every maxSleep, so a start
// that is later than that has no client.
func (v view) state() api.ScheduleState {
	retryAt, hasAttempt := v.nextAttempt(v.job.attempts)
	switch {
	case v.key.State == store.LockMinHold:
		return api.SchedulePaused
	case v.key.State != "" || v.job.running:
		return api.ScheduleRunning
	case !v.isOutstanding():
		return api.ScheduleIdle
	case !hasAttempt:
		return api.ScheduleFailed
	case v.job.attempts.used > 0 && min(v.at.Sub(retryAt), v.silentFor) > maxSleep:
		return api.ScheduleOverdue
	case v.job.attempts.used > 0:
		return api.ScheduleRetrying
	case v.isTooLate(v.at), !v.After.Before(v.latest): // a client has tried or dropped it
		return api.ScheduleOverdue
	case min(v.at.Sub(v.job.pending), v.trackedFor) > maxSleep:
		return api.ScheduleOverdue
	default:
		return api.ScheduleDue
	}
}

func (v view) isOutstanding() bool { return !v.job.pending.After(v.latest) }

func (v view) describe(s *api.ScheduleStatus) {
	s.State = v.state()
	s.Holder = api.NewHolder(v.key.Holder, v.key.Token)

	switch s.State {
	case api.SchedulePaused:
		s.Until = &api.Time{Time: v.at.Add(v.key.ExpiresIn).UTC()}
	case api.ScheduleRetrying:
		if retryAt, _ := v.nextAttempt(v.job.attempts); retryAt.After(v.at) {
			s.Until = &api.Time{Time: retryAt.UTC()}
		}
	}

	if v.isOutstanding() {
		s.Tick = store.TickID(v.latest)
		s.CanStart = !v.isTooLate(v.at)
		s.Attempt = v.job.attempts.used
		s.AttemptPod = api.Printable(v.job.attempts.last.Pod)
	}
	if !v.runBegan.IsZero() {
		s.DurationMS = new(max(0, v.success.At.Sub(v.runBegan)).Milliseconds())
	}
}
