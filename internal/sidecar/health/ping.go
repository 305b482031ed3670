package health

import (
	"context"
	"fmt"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/diagnosis"
)

// probeWait is how long after the start of a ping Probe stops waiting for it. A kubelet's default timeout is 1 s.
const probeWait = 800 * time.Millisecond

var errPingOverdue = &store.Error{Reason: store.ReasonTimeout, Err: fmt.Errorf("no response within %v", probeWait)}

// Probe pings the store and returns why it cannot grant locks, or nil. It returns
// within 800 ms. A ping that takes longer counts as a timeout, unless the previous
// one was slow too and succeeded: a distant store is not a failed one.
func (m *Monitor) Probe(ctx context.Context) error {
	ended, started := m.startPing()
	overdue := false
	select {
	case <-ctx.Done():
		return &store.Error{Reason: store.ReasonTimeout, Err: context.Cause(ctx)}
	case <-ended:
	case <-time.After(probeWait - time.Since(started)):
		overdue = true
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	if overdue && m.pingTook < probeWait {
		return errPingOverdue
	}
	return m.pingErr
}

// startPing starts a ping unless one is running. The channel is closed when it ends.
func (m *Monitor) startPing() (ended <-chan struct{}, started time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()

	if m.inFlight == nil {
		m.inFlight = make(chan struct{})
		m.pingSent = time.Now()
		go m.ping()
	}
	return m.inFlight, m.pingSent
}

func (m *Monitor) ping() {
	ctx, cancel := context.WithTimeout(context.Background(), m.timeout)
	defer cancel()
	start := time.Now()
	err := m.Ping(ctx)

	m.mu.Lock()
	defer m.mu.Unlock()
	m.pingErr = err
	m.pingTook = time.Since(start)
	for _, node := range m.nodesLocked() {
		m.logPingLocked(node)
	}

	close(m.inFlight)
	m.inFlight = nil
}

// logPingLocked logs the state of a node if it has changed.
func (m *Monitor) logPingLocked(node diagnosis.NodeHealth) {
	previous, known := m.loggedReasons[node.Name]
	reason := publicReason(node.Err)
	if pause, paused := store.PauseOf(node.Err); paused {
		reason += pause.Cause
	}
	m.loggedReasons[node.Name] = reason

	switch {
	case m.closed, known && reason == previous:
	case node.Err == nil:
		m.logFor(node).Info("the store grants locks")
	default:
		m.logFor(node).Warn("the store grants no locks", "err", advisedError{m.advise(node.Err.Error(), node.Err), node.Err})
	}
}

// advisedError adds advice to the text of an error. A log handler can still test the error's reason.
type advisedError struct {
	text  string
	cause error
}

func (e advisedError) Error() string { return e.text }
func (e advisedError) Unwrap() error { return e.cause }
