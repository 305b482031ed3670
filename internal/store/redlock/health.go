package redlock

import (
	"context"
	"slices"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/diagnosis"
)

var _ diagnosis.Quorum = (*Store)(nil)

// Ping implements [store.Store]. It succeeds if a majority can grant locks.
// That does not show that each node has the held locks: one that has just returned gets its copies
// later (see restoreMissing), and until then the failure of another node can end a lock.
func (s *Store) Ping(ctx context.Context) error {
	p := s.newPoll(ctx)
	p.sendAll(func(ctx context.Context, i int) response {
		return response{err: s.nodes[i].ping(ctx)}
	})
	p.wait(ctx, p.quorumKnown, nil)
	if p.majority(response.succeeded) {
		return nil
	}

	failure := p.failure(true)
	if p.majority(func(r response) bool { return r.succeeded() || store.IsRecovering(r.err) }) {
		failure.Reason = store.ReasonRecovering
		failure.Err = p.causes(failure.Reason)
	}
	return failure
}

func (n *node) ping(ctx context.Context) error {
	sent := time.Now()
	err := n.Ping(ctx)
	n.observe(sent, err)
	if err == nil {
		n.abstains.Store(false)
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	if !sent.Before(n.lastPing) { // an old ping may time out after a newer one succeeded
		n.lastPing = sent
		n.pingErr = err
	}
	return err
}

// Report implements [diagnosis.Reporter]. It fails unless a majority responds. For
// the other nodes it includes their previous report.
func (s *Store) Report(ctx context.Context) (diagnosis.Report, error) {
	p := s.newPoll(ctx)
	p.sendAll(func(ctx context.Context, i int) response {
		return response{err: s.nodes[i].refreshReport(ctx)}
	})
	p.wait(ctx, func() bool { return false }, nil) // a slow node may be unsafe too
	if !p.majority(response.succeeded) {
		return diagnosis.Report{}, p.failure(true)
	}

	var all diagnosis.Report
	for _, n := range s.Nodes() {
		all.Servers = append(all.Servers, n.Report.Servers...)
		for _, w := range n.Report.Warnings {
			w.Message = n.Label(w.Message)
			all.Warnings = append(all.Warnings, w)
		}
	}
	return all, nil
}

func (n *node) refreshReport(ctx context.Context) error {
	report, err := diagnosis.Of(ctx, n.Store)
	if err != nil {
		return err
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	n.report = report
	return nil
}

// Nodes implements [diagnosis.Quorum]. It adds a warning to each node that is the same
// server as an earlier one.
func (s *Store) Nodes() []diagnosis.NodeHealth {
	var nodes []diagnosis.NodeHealth
	nameByID := make(map[string]string)
	for _, n := range s.nodes {
		health := n.health()
		for _, server := range health.Report.Servers {
			if other, seen := nameByID[server.ID]; seen && server.ID != "" {
				health.Report.Warnings = append(health.Report.Warnings, diagnosis.Warning{
					Check:   diagnosis.CheckSameServer,
					Message: "it is the same server as " + other + ", so its vote counts twice; list independent servers in LOCKSIDECAR_REDIS_ADDRS",
					Unsafe:  true,
				})
			}
			nameByID[server.ID] = n.name
		}
		nodes = append(nodes, health)
	}
	return nodes
}

func (n *node) health() diagnosis.NodeHealth {
	n.mu.Lock()
	defer n.mu.Unlock()

	health := diagnosis.NodeHealth{Name: n.name, Err: n.pingErr, Report: n.report}
	health.Report.Warnings = slices.Clone(n.report.Warnings)
	if health.Err == nil && n.unresponsive.Load() {
		health.Err = errPending
	}
	return health
}
