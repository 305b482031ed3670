package job

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/base/duration"
	"github.com/locksidecar/locksidecar/internal/job/child"
)

var errNoLongerDue = errors.New("the tick is no longer due")

// tickMode is one attempt of a schedule to run a tick. It is exec --cron, except that the sidecar
// supplies the tick and its deadline.
type tickMode struct {
	idMode
	ask     func(context.Context) (api.Schedule, error)
	started bool
}

func (s *scheduler) newTick(due api.DueTick) *tickMode {
	x := *s.execution
	x.began = time.Now()

	tick := &tickMode{ask: s.ask}
	tick.execution = &x
	tick.runID = &runID{
		id:       due.ID,
		keep:     new(duration.Millis(due.KeepMS)),
		schedule: s.expression,
		nextTick: x.began.Add(duration.Millis(due.WaitMS)),
	}
	x.mode = tick
	return tick
}

// runOnce is run for a process that continues afterwards.
func (x *tickMode) runOnce(ctx context.Context) error {
	defer os.Setenv(outerLocksVariable, os.Getenv(outerLocksVariable))
	return x.run(ctx)
}

// acquire asks again when it has the locks. If this process was paused, the tick may have
// succeeded so long ago that its done record has expired.
func (x *tickMode) acquire(ctx context.Context) (heldLocks, error) {
	locks, err := x.idMode.acquire(ctx)
	if err != nil {
		return locks, err
	}

	response, err := x.ask(ctx)
	if err == nil && (response.Due == nil || response.Due.ID != x.runID.id) {
		err = errNoLongerDue
	}
	return locks, err
}

func (x *tickMode) notStarted(err error) error {
	if isDone(err) {
		x.verbosef("skipped, because %s has already succeeded", x.runID)
		return nil
	}
	return err
}

func (x *tickMode) start(locks heldLocks) (stop func()) {
	x.started = true
	x.verbosef("running %s (fencing token %d)", x.runID, locks.key.Grant.FencingToken)
	os.Setenv("LOCK_RUN_ID", x.runID.id)
	return func() {}
}

func (x *tickMode) abandon(locks heldLocks) {
	x.idMode.abandon(locks)
	go discard(locks.lease)
}

func (x *tickMode) finish(locks heldLocks, result child.Result) error {
	go discard(locks.lease)
	return x.idMode.finish(locks, result)
}
