package client

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/locksidecar/locksidecar/client/internal/transport"
)

// lastSuccessTimeout is short, because the next run waits for the key meanwhile.
const lastSuccessTimeout = 5 * time.Second

var errReleasedByWork = errors.New("the work has released the lock itself")

// tryTick acquires the locks of a tick in the order of exec --cron, and runs it. It advances
// s.after unless this process may try the tick again.
func (s *schedule) tryTick(ctx context.Context, due dueTick) error {
	tick, err := time.Parse(time.RFC3339, due.ID)
	if err != nil {
		return s.client.unreachable(ctx, transport.ErrUnexpectedJSON)
	}

	// The end of ctx cancels the waits, but not the work.
	lockCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	detach := context.AfterFunc(ctx, cancel)
	defer detach()

	start := time.Now()
	runLock, err := s.client.acquire(lockCtx, s.key, s.runSettings(due))
	if errors.Is(err, ErrHeld) { // the tick is done, or another process has it
		s.after = due.ID
		return nil
	}
	if err != nil {
		return err
	}
	defer runLock.Release()

	keyLock, err := s.client.acquire(runLock.ctx, s.key, s.keySettings(due, time.Since(start)))
	switch {
	case err != nil && runLock.ctx.Err() != nil: // KEY@ID is lost, or the schedule is stopped
		sleep(ctx, campaignPause)
		return nil
	case errors.Is(err, ErrHeld):
		slog.Warn("locksidecar: the tick is dropped, because another run still holds the key", "key", s.key, "tick", due.ID)
		s.after = due.ID
		return nil
	case err != nil:
		return err
	}
	defer keyLock.Release()
	keyLock.runLock = runLock

	// The wait may have been long, or this process may have been paused.
	current, err := s.ask(ctx)
	if err != nil || current.Due == nil || current.Due.ID != due.ID || keyLock.Err() != nil || !detach() {
		return err
	}

	if lost := s.run(keyLock, due, tick); lost {
		sleep(ctx, campaignPause)
		return nil
	}
	s.after = due.ID
	return nil
}

// runSettings returns the settings of KEY@ID. MaxHold applies only to the key.
func (s *schedule) runSettings(due dueTick) settings {
	params := s.paramsWithNote(due.Note)
	params.Set("id", due.ID)
	params.Set("max_hold", "0")
	return settings{params: params, wait: millis(due.WaitMS)}
}

func (s *schedule) keySettings(due dueTick, waited time.Duration) settings {
	return settings{params: s.paramsWithNote("run " + due.ID), wait: max(0, millis(due.WaitMS)-waited)}
}

func (s *schedule) paramsWithNote(defaultNote string) url.Values {
	params := maps.Clone(s.settings.params)
	if !params.Has("note") {
		params.Set("note", defaultNote)
	}
	return params
}

// run calls the work, releases both locks, and records a success or logs why there is none.
func (s *schedule) run(keyLock *Lock, due dueTick, tick time.Time) (lost bool) {
	workErr := s.work(observedContext{keyLock.ctx, &keyLock.observed}, keyLock, tick)

	var recordErr error
	if workErr == nil {
		recordErr = s.recordSuccess(keyLock, due)
	}

	// The key goes first, so that the process that takes over finds it free.
	keyErr := keyLock.Release()
	runErr := keyLock.runLock.Release()

	log := slog.With("key", s.key, "tick", due.ID)
	switch {
	case workErr == nil && recordErr == nil:
	case errors.Is(keyErr, ErrLost), errors.Is(runErr, ErrLost):
		log.Warn("locksidecar: the run has lost its lock, so the tick may run again", "err", joinLoss(workErr, cmp.Or(keyErr, runErr)))
		return true
	case workErr != nil:
		log.Error("locksidecar: the run has failed", "err", workErr)
	default:
		log.Warn("locksidecar: the run is not recorded, so the tick may run again", "err", recordErr)
	}
	return false
}

// recordSuccess stores the done record and the last success, and then releases the key.
func (s *schedule) recordSuccess(keyLock *Lock, due dueTick) error {
	runLock := keyLock.runLock
	if keyLock.observed.Load() { // the work sees both locks through the key's
		runLock.observed.Store(true)
	}
	keep := millis(due.KeepMS)

	err := errReleasedByWork
	_ = keyLock.finish(func(loss error) error {
		if keyLock.preventsRecord(loss) {
			err = loss
			return loss
		}

		err = runLock.releaseAsDone(&keep)
		if err == nil {
			s.recordLastSuccess(keyLock, due)
		}
		return keyLock.releasePlain()
	})
	return err
}

// recordLastSuccess stores what the status command shows, or warns that it could not.
func (s *schedule) recordLastSuccess(keyLock *Lock, due dueTick) {
	ctx, cancel := s.client.withTimeout(context.Background(), lastSuccessTimeout)
	defer cancel()

	params := url.Values{
		"id":            {due.ID},
		"fencing_token": {strconv.FormatInt(keyLock.FencingToken, 10)},
		"keep":          {formatDuration(millis(due.KeepMS))},
	}
	for {
		_, err := s.client.call(ctx, http.MethodPost, "/last-success/"+s.key, params, nil)
		if err == nil {
			return
		}
		if Temporary(err) {
			sleep(ctx, recordInterval)
		}
		if !Temporary(err) || ctx.Err() != nil {
			slog.Warn("locksidecar: the run is recorded as done, but not as the last success", "key", s.key, "tick", due.ID, "err", err)
			return
		}
	}
}
