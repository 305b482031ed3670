package logging

import (
	"bytes"
	"io"
	"sync/atomic"
	"time"
)

// asyncQueueSize exceeds the default of LOCKSIDECAR_MAX_HELD, because all locks
// can be lost at once and each loss is logged.
const asyncQueueSize = 16_384

// AsyncWriter writes lines in the background, in order. Renewals and shutdown
// must continue even if the output is a pipe whose reader is stuck.
type AsyncWriter struct {
	out     io.Writer
	tasks   chan func()
	dropped atomic.Int64 // lines dropped since the last report
}

// NewAsyncWriter returns a writer that drops lines while its queue is full. It
// passes their number to reportDropped once the queue has drained.
func NewAsyncWriter(out io.Writer, reportDropped func(lines int64)) *AsyncWriter {
	w := &AsyncWriter{out: out, tasks: make(chan func(), asyncQueueSize)}
	go func() {
		for task := range w.tasks {
			task()
			if len(w.tasks) == 0 && w.dropped.Load() > 0 {
				reportDropped(w.dropped.Swap(0))
			}
		}
	}()
	return w
}

// Write queues one line. It never blocks or fails.
func (w *AsyncWriter) Write(line []byte) (int, error) {
	line = bytes.Clone(line)
	w.enqueue(func() { _, _ = w.out.Write(line) }) // there is nowhere to report an error
	return len(line), nil
}

// writeLast queues a line and discards all later ones.
func (w *AsyncWriter) writeLast(line []byte) {
	w.enqueue(func() {
		_, _ = w.out.Write(line)
		w.out = io.Discard
	})
}

func (w *AsyncWriter) enqueue(write func()) {
	select {
	case w.tasks <- write:
	default:
		w.dropped.Add(1)
	}
}

// Flush waits until the queued lines are written or the timeout expires.
func (w *AsyncWriter) Flush(timeout time.Duration) {
	done := make(chan struct{})
	go func() { w.tasks <- func() { close(done) } }()

	select {
	case <-done:
	case <-time.After(timeout):
	}
}
