package health

import (
	"context"
	"errors"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/diagnosis"
)

// Status probes the store. It returns why the sidecar is not ready, or "", and the
// current warnings. All texts may be shown to clients.
func (m *Monitor) Status(ctx context.Context) (problem string, warnings []string) {
	deadline := time.Now().Add(probeWait)
	if err := m.Probe(ctx); err != nil {
		problem = m.advise("the store cannot grant locks: "+publicReason(err), err)
	}
	m.refreshReport(ctx, deadline)

	for _, node := range m.nodes() {
		for _, w := range node.Report.Warnings {
			warnings = append(warnings, node.Label(w.Message))

			// A server that is configured as two nodes votes twice, so a majority of votes is
			// not a majority of servers. This warning therefore fails readiness.
			if w.Check == diagnosis.CheckSameServer && problem == "" {
				problem = node.Label(w.Message)
			}
		}
		if node.Name != "" && node.Err != nil {
			warning := "cannot grant locks: " + publicReason(node.Err)
			if store.IsRecovering(node.Err) {
				warning = m.advise(warning, node.Err)
			}
			warnings = append(warnings, node.Label(warning))
		}
	}
	return problem, warnings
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
