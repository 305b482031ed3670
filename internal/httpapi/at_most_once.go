package httpapi

import (
	"context"

	"github.com/locksidecar/locksidecar/internal/locker"
	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/diagnosis"
)

const serverInUse = "(first read docs/deploy/stores/redis.md#a-server-that-is-already-in-use)"

// recordRisks says for each check why it refuses a run. No advice enables the append-only file on
// the present server, because that can erase its data.
var recordRisks = map[string]struct{ need, costOfAccepting string }{
	diagnosis.CheckPersistence: {
		need: "a Redis with an append-only file, because a restart would forget that the run has started; " +
			"move the locks to a server that has one or to another store " + serverInUse,
	},
	diagnosis.CheckEviction: {
		need: "a Redis with maxmemory-policy noeviction, because an eviction would forget that the run has started; " +
			"move the locks to such a server or to another store " + serverInUse,
		costOfAccepting: ", which on Cluster or with an allkeys policy also lets an evicted lock have two holders",
	},
	diagnosis.CheckReplicas: {
		need: "a store that waits for its replicas, because a failover could forget that the run has started; " +
			"set synchronous_standby_names on PostgreSQL, remove the replicas of Redlock, or with Redis in any other mode " +
			"set LOCKSIDECAR_REDIS_MIN_REPLICAS (first read docs/deploy/stores/redis.md#replica-acknowledgement)",
		costOfAccepting: ", which on PostgreSQL also turns the restart guard off",
	},
}

// isAtMostOnce reports whether the requested lock is to become a done record before its work
// starts. Every version of exec says so in the note. A schedule's attempts do not use this route.
func isAtMostOnce(request locker.Request) bool {
	_, isAttempt := store.SplitAttempt(request.Note)
	return request.Once && isAttempt
}

// checkAtMostOnce releases the new grant of such a run and returns why, unless the store would keep
// its record. It follows the acquisition, so that a run that is already done is still skipped.
func (h *handler) checkAtMostOnce(ctx context.Context, grant locker.Status) error {
	check, err := h.RecordRisk(ctx)
	if err == nil && check == "" {
		return nil
	}

	_ = h.Locks.Release(grant.Key, locker.Handle{Fence: grant.Fence}, locker.ReleaseOptions{}) // the locker retries
	switch {
	case ctx.Err() != nil:
		return locker.ErrCallerGone
	case err != nil:
		return err
	}
	risk := recordRisks[check]
	return rejectf("unsupported", "--at-most-once needs %s, or accept the risk by adding %s to LOCKSIDECAR_ACCEPTED_CHECKS%s",
		risk.need, check, risk.costOfAccepting)
}
