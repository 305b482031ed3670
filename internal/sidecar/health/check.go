package health

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/retry"
	"github.com/locksidecar/locksidecar/internal/store/diagnosis"
)

// strictRetryInterval is the delay between attempts of RequireSafe.
const strictRetryInterval = 500 * time.Millisecond

// checksLoggedByStore have warnings that the store logs as soon as they begin.
var checksLoggedByStore = []string{diagnosis.CheckClockStep, diagnosis.CheckPermissions, diagnosis.CheckRestartGuard, diagnosis.CheckNotifications}

// RequireSafe waits until the store's configuration can be checked. It fails if the
// configuration is unsafe for locks, or if ctx ends first.
func (m *Monitor) RequireSafe(ctx context.Context) error {
	report, err := m.check(ctx)
	if err != nil {
		m.log.Warn("STRICT: not listening until the store responds and passes the safety checks", "err", err)
	}
	for cause := err; err != nil; report, err = m.check(ctx) {
		if !retry.Sleep(ctx, strictRetryInterval) {
			return fmt.Errorf("LOCKSIDECAR_STRICT: the store could not be checked: %w", cause)
		}
		cause = err
	}

	var unsafe []string
	for _, w := range m.relevantWarnings(report.Warnings) {
		if w.Unsafe {
			unsafe = append(unsafe, w.Message)
		}
	}
	if len(unsafe) > 0 {
		return fmt.Errorf("LOCKSIDECAR_STRICT: the store is not safe for locks: %s", strings.Join(unsafe, "; "))
	}
	return nil
}

// CheckNow logs the current warnings before it returns. It does nothing if the store is down.
func (m *Monitor) CheckNow(ctx context.Context) {
	if m.Up() {
		_, _ = m.check(ctx) // the first real request reports a failure
	}
}

// FirstFailed returns the first of the checks that a server is known to fail and that is not
// accepted, or "". It asks the store, because the periodic check may not have run yet, or may be as
// old as the store has been unused.
func (m *Monitor) FirstFailed(ctx context.Context, checks ...string) (string, error) {
	checks = slices.DeleteFunc(slices.Clone(checks), func(check string) bool { return slices.Contains(m.Accepted, check) })
	if len(checks) == 0 {
		return "", nil
	}

	report, err := m.fetchReport(ctx)
	for _, check := range checks {
		if slices.ContainsFunc(report.Warnings, func(w diagnosis.Warning) bool { return w.Check == check && !w.Unverified }) {
			return check, err
		}
	}
	return "", err
}

// check reads the store's configuration and logs new warnings.
func (m *Monitor) check(ctx context.Context) (diagnosis.Report, error) {
	report, err := m.fetchReport(ctx)
	if err != nil {
		return report, err
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.report = report
	m.logReportsLocked()
	return report, nil
}

// fetchReport returns as soon as ctx is canceled. The Redis driver observes only
// deadlines while it reads, and would delay a shutdown.
func (m *Monitor) fetchReport(ctx context.Context) (diagnosis.Report, error) {
	request, cancel := context.WithTimeout(ctx, m.timeout)
	defer cancel()

	var report diagnosis.Report
	done := make(chan error, 1)
	go func() {
		var err error
		report, err = diagnosis.Of(request, m.Store)
		done <- err
	}()

	select {
	case <-ctx.Done():
		return diagnosis.Report{}, context.Cause(ctx)
	case err := <-done:
		return report, err
	}
}

func (m *Monitor) logReportsLocked() {
	for _, node := range m.nodesLocked() {
		m.logReportLocked(node)
	}
}

// logReportLocked logs the servers of a node once, and each warning when it begins.
func (m *Monitor) logReportLocked(node diagnosis.NodeHealth) {
	log := m.logFor(node)
	previous := m.loggedReports[node.Name]
	m.loggedReports[node.Name] = node.Report

	if len(previous.Servers) == 0 {
		for _, server := range node.Report.Servers {
			log.Info("store", server.Details...)
		}
	}

	for _, w := range node.Report.Warnings {
		loggedByStore := slices.Contains(checksLoggedByStore, w.Check)
		known := slices.ContainsFunc(previous.Warnings, func(old diagnosis.Warning) bool {
			return old.Check == w.Check && old.Unverified == w.Unverified
		})

		switch {
		case loggedByStore, known:
		case w.Unverified:
			log.Warn("the store may endanger locks: "+w.Message, "check", w.Check, "unverified", true)
		default:
			log.Warn("the store endangers locks: "+w.Message, "check", w.Check)
		}
	}
}
