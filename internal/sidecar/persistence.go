package sidecar

import (
	"context"

	"github.com/locksidecar/locksidecar/internal/config"
	"github.com/locksidecar/locksidecar/internal/store/diagnosis"
)

// recordRisk returns a failed check because of which a restart, an eviction or a failover can lose
// a done record, or "". On PostgreSQL, persistence concerns fsync, which no ordinary restart needs.
func (s *sidecar) recordRisk(ctx context.Context) (string, error) {
	switch s.settings.StoreKind {
	case config.KindSingle, config.KindSentinel, config.KindCluster, config.KindRedlock:
		return s.store.FirstFailed(ctx, diagnosis.CheckPersistence, diagnosis.CheckEviction, diagnosis.CheckReplicas)
	case config.KindPostgres:
		return s.store.FirstFailed(ctx, diagnosis.CheckReplicas)
	default:
		return "", nil
	}
}
