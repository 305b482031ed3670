// Package tasks runs tasks at given times with bounded concurrency. Renewals
// and release retries each have their own Queue.
package tasks

import (
	"container/heap"
	"context"
	"sync"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
)

// maxSleep bounds how late a task runs after the machine was suspended. Go's
// timers do not advance during a suspension, but the clock does.
const maxSleep = 500 * time.Millisecond

// Task is work that can be scheduled repeatedly on one Queue. If it is scheduled
// again while it runs, the two runs can overlap.
type Task struct {
	Run func(context.Context)

	// Partition names the server that the task depends on. It may be nil, and must
	// not block. The concurrency limit applies to each partition separately.
	Partition func() string

	// Guarded by Queue.mu.
	heap     *taskHeap // nil if the task is not scheduled
	index    int
	order    clock.Instant // the sort key in that heap
	deadline clock.Instant
}

// Queue runs each task once it is due. If a partition has more due tasks than
// workers, the task with the earliest deadline runs first.
type Queue struct {
	// Throttle, if set before Run, reports whether to use only a quarter of the workers.
	// It must not block.
	Throttle func() bool

	now        clock.Func
	maxWorkers int
	wake       chan struct{} // interrupts the sleep of Run

	mu         sync.Mutex // never held while a task runs
	pending    taskHeap   // tasks that are not due yet, by start time
	partitions map[string]*partition
	wakeAt     clock.Instant // when Run next checks for due tasks
}

// partition exists only while it has workers.
type partition struct {
	name    string
	due     taskHeap // by deadline
	workers int
}

// NewQueue returns a Queue that runs at most maxWorkers tasks per partition.
func NewQueue(now clock.Func, maxWorkers int) *Queue {
	return &Queue{
		now:        now,
		maxWorkers: maxWorkers,
		partitions: make(map[string]*partition),
		wake:       make(chan struct{}, 1),
		wakeAt:     clock.Never,
	}
}

// Schedule makes the task due at the given time, replacing its previous schedule.
// The deadline only orders due tasks: a task also runs after its deadline.
func (q *Queue) Schedule(task *Task, at, deadline clock.Instant) {
	q.mu.Lock()
	defer q.mu.Unlock()

	task.unschedule()
	task.deadline = deadline
	q.pending.add(task, at)

	// Wake Run through a channel. Resetting its timer to zero crashes the race detector
	// of Go 1.26 under testing/synctest.
	if at < q.wakeAt {
		q.wakeAt = min(q.wakeAt, q.nextCheck(q.now()))
		select {
		case q.wake <- struct{}{}:
		default:
		}
	}
}

// Cancel removes the task from the queue. It does not stop a run that has started.
func (q *Queue) Cancel(task *Task) {
	q.mu.Lock()
	defer q.mu.Unlock()

	task.unschedule()
}

// DueWithin reports whether a scheduled task becomes due within d.
func (q *Queue) DueWithin(d time.Duration) bool {
	q.mu.Lock()
	defer q.mu.Unlock()

	return len(q.pending) > 0 && q.pending[0].order <= q.now().Add(d)
}

// Lag returns how long Run is overdue in checking for due tasks.
func (q *Queue) Lag() time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()

	return max(0, q.now().Sub(q.wakeAt))
}

// Run starts due tasks until ctx is done, then waits for the running ones.
func (q *Queue) Run(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()

	for {
		var timer <-chan time.Time
		if sleep := q.dispatch(ctx, &workers); sleep > 0 {
			timer = time.After(sleep)
		}

		select {
		case <-ctx.Done():
			return
		case <-q.wake:
		case <-timer:
		}
	}
}

// dispatch moves due tasks to their partitions and starts workers for them. It
// returns the time until the next check, or 0 if none is planned.
func (q *Queue) dispatch(ctx context.Context, workers *sync.WaitGroup) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()

	now := q.now()
	for len(q.pending) > 0 && q.pending[0].order <= now {
		task := heap.Pop(&q.pending).(*Task)
		p := q.partitionOf(task)
		p.due.add(task, task.deadline)

		if q.allows(p.workers + 1) {
			p.workers++
			workers.Go(func() { q.work(ctx, p) })
		}
	}

	// A check stays planned even if its task was cancelled. Otherwise every
	// short-lived task would wake Run.
	if len(q.pending) > 0 {
		q.wakeAt = q.nextCheck(now)
	} else if q.wakeAt <= now || q.wakeAt == clock.Never {
		q.wakeAt = clock.Never
		return 0
	}
	return q.wakeAt.Sub(now)
}

// allows reports whether a partition may have this many workers now.
func (q *Queue) allows(workers int) bool {
	if workers <= max(1, q.maxWorkers/4) {
		return true
	}
	return workers <= q.maxWorkers && (q.Throttle == nil || !q.Throttle())
}

// nextCheck returns when Run must check the first pending task. q.mu is held.
func (q *Queue) nextCheck(now clock.Instant) clock.Instant {
	return min(max(q.pending[0].order, now), now.Add(maxSleep))
}

func (q *Queue) work(ctx context.Context, p *partition) {
	for ctx.Err() == nil {
		task := q.nextOrRetire(p)
		if task == nil {
			return
		}
		task.Run(ctx)
	}
}

// nextOrRetire returns a worker's next task. If there is none, it deregisters the
// worker and returns nil.
func (q *Queue) nextOrRetire(p *partition) *Task {
	q.mu.Lock()
	defer q.mu.Unlock()

	if len(p.due) > 0 && q.allows(p.workers) {
		return heap.Pop(&p.due).(*Task)
	}

	p.workers--
	if p.workers == 0 {
		delete(q.partitions, p.name)
	}
	return nil
}

// partitionOf returns the task's partition, creating it if needed. q.mu is held.
func (q *Queue) partitionOf(task *Task) *partition {
	name := ""
	if task.Partition != nil {
		name = task.Partition()
	}

	if q.partitions[name] == nil {
		q.partitions[name] = &partition{name: name}
	}
	return q.partitions[name]
}
