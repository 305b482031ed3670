package schedule

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/locksidecar/locksidecar/internal/cron"
	"github.com/locksidecar/locksidecar/internal/locker"
	"github.com/locksidecar/locksidecar/internal/store"
)

const (
	// maxTracked bounds the memory and the number of series. Further schedules run without a series.
	maxTracked = 2000

	// forgetAfter is how long a schedule is tracked after its last request, and after a client
	// was last seen running it or waiting for its run.
	forgetAfter = 3 * maxSleep
)

// Locks is the part of [locker.Locker] that a Tracker uses.
type Locks interface {
	Holders(ctx context.Context, key store.Key) ([]store.Grant, error)
	LastSuccess(ctx context.Context, job store.Key) (*store.StoredSuccess, error)
	List() []locker.Entry

	Acquire(ctx context.Context, r locker.Request) (grant locker.Status, repeated bool, err error)
	Release(key store.Key, h locker.Handle, options locker.ReleaseOptions) error
	Disconnected(id locker.GrantID, reason locker.DisconnectReason)
}

// Config configures a Tracker. All fields are required.
type Config struct {
	Locks       Locks
	Holder      string                // this sidecar's name in the store
	ResumeStore func(context.Context) // precedes the reads of the store
	Now         func() time.Time      // the wall clock
	Log         *slog.Logger
}

// Tracker responds to the requests of schedules, and remembers the first tick of each that has
// not succeeded.
type Tracker struct {
	cfg         Config
	fullWarning sync.Once

	mu      sync.Mutex
	tracked map[scheduleID]*tracked
	hanging map[store.Key]bool // see NoteLoss
}

// scheduleID includes the expression, because a key has two during a reload.
type scheduleID struct {
	key        store.Key
	expression string
}

func (q Query) id() scheduleID { return scheduleID{q.Key, q.Cron.String()} }

type tracked struct {
	Query   // the latest request
	pending time.Time
	asked   time.Time // on the monotonic clock
	since   time.Time // of the first request, on the same clock
	offer   offer
}

// NewTracker returns a Tracker without schedules.
func NewTracker(cfg Config) *Tracker {
	return &Tracker{cfg: cfg, tracked: make(map[scheduleID]*tracked), hanging: make(map[store.Key]bool)}
}

// Pending returns, for each key that a client schedules, the first tick that has neither succeeded
// nor is running. A tick counts as running while a client of this sidecar holds or waits for its lock.
func (t *Tracker) Pending() map[store.Key]time.Time {
	runs := t.localRuns()
	t.forgetStopped(runs)

	t.mu.Lock()
	defer t.mu.Unlock()

	pending := make(map[store.Key]time.Time, len(t.tracked))
	for id, s := range t.tracked {
		tick := s.pending
		if runs[id.key][store.TickID(tick)] {
			tick = s.Cron.Next(tick)
		}
		if other, ok := pending[id.key]; !ok || tick.Before(other) {
			pending[id.key] = tick
		}
	}
	return pending
}

// NoteLoss notes that a connected client has lost a lock. If it is the lock of a tick and the work
// hangs, that client has no lock and sends no request, like one that has stopped. The alert must
// see its job, so the job stays tracked until a client asks again.
// A sidecar that restarts forgets such a job, because the store has no record of the loss.
func (t *Tracker) NoteLoss(lock store.Key) {
	job, run, _ := lock.SplitRun()

	t.mu.Lock()
	defer t.mu.Unlock()

	for id, s := range t.tracked {
		if id.key == job && isTick(run, s.Cron) {
			t.hanging[job] = true
		}
	}
}

// recall notes a request, and returns the remembered pending tick or zero.
func (t *Tracker) recall(q Query) time.Time {
	pending, hasRoom := t.touch(q)
	if hasRoom {
		return pending
	}

	t.forgetStopped(t.localRuns())
	pending, hasRoom = t.touch(q)
	if !hasRoom {
		t.fullWarning.Do(func() {
			t.cfg.Log.Warn("too many schedules: further ones run, but have no metric and raise no alert", "limit", maxTracked, "key", q.Key,
				"advice", "watch them with locksidecar status --cron")
		})
	}
	return pending
}

func (t *Tracker) touch(q Query) (pending time.Time, hasRoom bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	delete(t.hanging, q.Key)
	s := t.tracked[q.id()]
	if s == nil {
		return time.Time{}, len(t.tracked) < maxTracked
	}
	s.Query = q
	s.asked = time.Now()
	return s.pending, true
}

func (t *Tracker) remember(q Query, pending time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if s := t.tracked[q.id()]; s != nil {
		s.pending = pending
	} else if len(t.tracked) < maxTracked {
		t.tracked[q.id()] = &tracked{Query: q, pending: pending, since: time.Now(), asked: time.Now()}
	}
}

// runSet has the run IDs of each job.
type runSet map[store.Key]map[string]bool

// hasTick reports whether one of a job's runs is a tick of the expression.
func (runs runSet) hasTick(job store.Key, expression *cron.Schedule) bool {
	for id := range runs[job] {
		if isTick(id, expression) {
			return true
		}
	}
	return false
}

func isTick(runID string, expression *cron.Schedule) bool {
	tick, err := time.Parse(time.RFC3339, runID)
	return err == nil && expression.Next(tick.Add(-time.Second)).Equal(tick)
}

// localRuns returns the runs whose locks this sidecar's clients hold or wait for.
func (t *Tracker) localRuns() runSet {
	runs := make(runSet)
	for _, entry := range t.cfg.Locks.List() {
		job, id, isRun := entry.Key.SplitRun()
		if !isRun || entry.State == locker.StateLost {
			continue
		}
		if runs[job] == nil {
			runs[job] = make(map[string]bool)
		}
		runs[job][id] = true
	}
	return runs
}

func (t *Tracker) forgetStopped(runs runSet) {
	t.mu.Lock()
	defer t.mu.Unlock()

	for id, s := range t.tracked {
		switch {
		case runs.hasTick(id.key, s.Cron):
			s.asked = time.Now() // the alert must see the tick if this run crashes
		case t.isSilentLocked(s):
			delete(t.tracked, id)
		}
	}
}

func (t *Tracker) isSilentLocked(s *tracked) bool {
	return time.Since(s.asked) > forgetAfter && !t.hanging[s.Key]
}
