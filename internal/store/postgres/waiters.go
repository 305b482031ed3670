package postgres

import (
	"context"
	"sync"
	"time"

	"github.com/locksidecar/locksidecar/internal/store/record"
)

// listenIdleTime is how long LISTEN outlasts the last wait.
const listenIdleTime = 30 * time.Second

// waiters tells when a process needs notifications, so that an idle sidecar has no connection
// for them. A process that waits keeps reading or writing a record with itself in the queue.
// A wrong answer is harmless: without notifications, waiters poll.
type waiters struct {
	idleTime time.Duration

	mu     sync.Mutex
	queued map[string]flag // by the processes that have called whileWaiting
}

// flag is a channel with a capacity of one. Receiving clears it.
type flag chan struct{}

func (f flag) set() {
	select {
	case f <- struct{}{}:
	default:
	}
}

func newWaiters() *waiters {
	return &waiters{idleTime: listenIdleTime, queued: make(map[string]flag)}
}

// observe takes each record that is read or written.
func (w *waiters) observe(r *record.Record) {
	w.mu.Lock()
	defer w.mu.Unlock()

	for _, waiter := range r.Queue {
		if queued := w.queued[waiter.Process]; queued != nil {
			queued.set()
		}
	}
}

// whileWaiting runs listen from when the process waits, until it has not waited for idleTime.
func (w *waiters) whileWaiting(ctx context.Context, process string, listen func(context.Context) error) error {
	queued := w.flagOf(process)
	select {
	case <-queued:
	case <-ctx.Done():
		return nil
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- listen(ctx) }()

	for {
		select {
		case <-queued:
		case <-time.After(w.idleTime):
			cancel()
			return <-result
		case err := <-result:
			queued.set() // the next call does not wait
			return err
		}
	}
}

// flagOf sets a new flag, because a process's first watch follows the start of a wait.
func (w *waiters) flagOf(process string) flag {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.queued[process] == nil {
		w.queued[process] = make(flag, 1)
		w.queued[process].set()
	}
	return w.queued[process]
}
