// Package diagnosis defines how a store can report on the configuration of its servers, and
// explains failures of TLS. That is optional, and no lock depends on it.
package diagnosis

import (
	"context"
	"slices"

	"github.com/locksidecar/locksidecar/internal/store"
)

// Reporter is implemented by a store whose servers have settings that endanger locks.
type Reporter interface {
	// Report inspects the configuration of the servers. It is a diagnostic: an
	// error means that too few servers responded, and does not affect readiness.
	Report(ctx context.Context) (Report, error)
}

// Of returns the store's report. It is empty if the store is not a [Reporter].
func Of(ctx context.Context, s store.Store) (Report, error) {
	if reporter, ok := s.(Reporter); ok {
		return reporter.Report(ctx)
	}
	return Report{}, nil
}

// Report describes the servers of a store and how they endanger locks.
type Report struct {
	Servers  []Server  // the servers that responded
	Warnings []Warning // at most one per check and node
}

// Server describes one server.
type Server struct {
	ID      string // equal for two addresses of one running server; empty if unknown
	Details []any  // attributes for the log
}

// Warning is a property of the servers that endangers locks.
type Warning struct {
	Check   string // one of the Check constants
	Message string // shown to clients, so it never quotes a server's error

	// Unsafe means that normal operation or a single fault can lose a held lock.
	// With LOCKSIDECAR_STRICT, the sidecar then refuses to start.
	Unsafe bool

	// RecordsOnly means that locks are safe, but done records are not. Such a warning is shown
	// only after a client has used a run ID.
	RecordsOnly bool

	// Unverified means that the server does not show what the check needs. The server may
	// well be safe, so such a warning is not Unsafe.
	Unverified bool

	// StopsLocks means that no lock is granted while the condition lasts.
	StopsLocks bool
}

// Acceptable reports whether an operator can silence the warning by accepting its check.
func (w Warning) Acceptable() bool {
	return !w.StopsLocks && slices.Contains(AcceptableChecks, w.Check)
}

// The checks. Each is a label value of the store warnings metric.
const (
	CheckEviction     = "eviction"
	CheckPersistence  = "persistence"
	CheckReplicas     = "replicas"     // grants do not wait for the replicas
	CheckMinReplicas  = "min_replicas" // a partitioned master keeps accepting writes
	CheckVersion      = "version"
	CheckRole         = "role"
	CheckClockStep    = "clock_step" // within the last hour
	CheckPermissions  = "permissions"
	CheckRestartGuard = "restart_guard" // other sidecars have set a longer guard
	CheckSameServer   = "same_server"   // two Redlock addresses lead to one server

	CheckNotifications = "notifications" // they do not arrive, so waiters poll
)

// CheckNames lists the checks that apply to a single server.
var CheckNames = []string{
	CheckEviction, CheckPersistence, CheckReplicas, CheckMinReplicas,
	CheckVersion, CheckRole, CheckClockStep, CheckPermissions, CheckRestartGuard, CheckNotifications,
}

// AcceptableChecks lists the checks that concern the server, which the operator of a sidecar may
// be unable to change. The others find mistakes in the sidecar's own settings.
var AcceptableChecks = []string{
	CheckEviction, CheckPersistence, CheckReplicas, CheckMinReplicas,
	CheckVersion, CheckClockStep, CheckPermissions, CheckNotifications,
}

// Quorum is implemented by a store that consists of independent nodes.
type Quorum interface {
	// Nodes returns what the latest Ping and Report found. It sends no request.
	Nodes() []NodeHealth
}

// NodeHealth is the health of one node.
type NodeHealth struct {
	Name   string // empty if the store is not a [Quorum]
	Err    error  // why the node cannot grant locks, or nil
	Report Report
}

// Label prefixes a message with the node's name, if it has one.
func (n NodeHealth) Label(message string) string {
	if n.Name == "" {
		return message
	}
	return "node " + n.Name + ": " + message
}
