package health

import (
	"context"
	"errors"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/diagnosis"
)

// Status describes a store. All texts may be shown to clients.
type Status struct {
	Problem  string                   // why the sidecar is not ready, or ""
	Pause    *store.RestartGuardError // set if that is the problem
	Warnings []string
}

// Status probes the store.
func (m *Monitor) Status(ctx context.Context) (status Status) {
	deadline := time.Now().Add(probeWait)
	if err := m.Probe(ctx); err != nil {
		status.Problem = m.advise("the store cannot grant locks: "+publicReason(err), err)
		if pause, paused := store.PauseOf(err); paused {
			status.Problem += "; " + pause.Error()
			status.Pause = &pause
		}
	}
	m.refreshReport(ctx, deadline)

	for _, node := range m.nodes() {
		for _, w := range node.Report.Warnings {
			status.Warnings = append(status.Warnings, node.Label(w.Message))

			// A server that is configured as two nodes votes twice, so a majority of votes is
			// not a majority of servers. This warning therefore fails readiness.
			if w.Check == diagnosis.CheckSameServer && status.Problem == "" {
				status.Problem = node.Label(w.Message)
			}
		}
		if node.Name != "" && node.Err != nil {
			warning := "cannot grant locks: " + publicReason(node.Err)
			if pause, paused := store.PauseOf(node.Err); paused {
				warning += "; " + pause.Summary()
			}
			status.Warnings = append(status.Warnings, node.Label(warning))
		}
	}
	return status
}

// advise adds the settings to check to the description of err.
func (m *Monitor) advise(description string, err error) string {
	if failure, ok := errors.AsType[*store.Error](err); ok && m.Advise != nil && !store.HasAdvice(err) {
		return m.Advise(description, failure.Reason)
	}
	return description
}

// publicReason describes an error without quoting the server. It returns "" for nil.
func publicReason(err error) string {
	if err == nil {
		return ""
	}

	reason := string(store.ReasonFailed)
	if failure, ok := errors.AsType[*store.Error](err); ok {
		reason = string(failure.Reason)
	}
	if public, ok := errors.AsType[store.PublicError](err); ok {
		reason += ": " + public.PublicMessage()
	}
	return reason
}

// Up reports whether the store was working at the latest ping.
func (m *Monitor) Up() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return isUp(m.pingErr)
}

// PauseLeft returns what remains of the restart guard's pause that the latest ping has found.
func (m *Monitor) PauseLeft() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()

	pause, _ := store.PauseOf(m.pingErr)
	return pause.Left()
}

// NodesUp reports whether each node is working. It is empty unless the store is a quorum.
func (m *Monitor) NodesUp() map[string]bool {
	up := make(map[string]bool)
	for _, node := range m.nodes() {
		if node.Name != "" {
			up[node.Name] = isUp(node.Err)
		}
	}
	return up
}

// isUp counts a recovering server as up, because it renews and releases locks.
func isUp(pingErr error) bool { return pingErr == nil || store.IsRecovering(pingErr) }

// Warnings reports for each check whether it currently has a warning.
func (m *Monitor) Warnings() map[string]bool {
	active := make(map[string]bool)
	for _, check := range diagnosis.CheckNames {
		active[check] = false
	}
	if _, ok := m.Store.(diagnosis.Quorum); ok {
		active[diagnosis.CheckSameServer] = false
	}

	for _, node := range m.nodes() {
		for _, w := range node.Report.Warnings {
			active[w.Check] = true
		}
	}
	return active
}
