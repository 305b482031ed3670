package redis

import (
	"fmt"
	"strings"

	"github.com/locksidecar/locksidecar/internal/store"
)

const (
	errShardOfCluster = store.Advice("the server is one shard of a cluster (MOVED); set LOCKSIDECAR_REDIS_MODE=cluster")

	errGuardOnShards = store.Advice("the server is sharded (CROSSSLOT); if it is a Redis Cluster, set LOCKSIDECAR_REDIS_MODE=cluster; " +
		"otherwise it does not support the restart guard, so give the locks a server without shards" + orNoGuard)

	errLockOnShards = store.Advice("the server puts the keys of one lock in different slots (CROSSSLOT); " +
		"its hashing policy must follow hash tags, or LOCKSIDECAR_REDIS_ADDRS must name a server without shards")
)

// explainSharding adds the setting to change if err comes from a sharded server that the store
// takes for a single one. HELLO does not reveal that: a proxy can call itself standalone.
func (s *Store) explainSharding(err error) error {
	var explanation error
	text := errorReply(err)
	code, _, _ := strings.Cut(strings.TrimPrefix(text, "ERR "), " ")
	switch {
	case !store.IsCertain(err):
		return err
	case code == "MOVED", code == "ASK":
		explanation = errShardOfCluster
	case code == "CROSSSLOT" && s.config.RestartGuard > 0:
		explanation = errGuardOnShards
	case code == "CROSSSLOT":
		explanation = errLockOnShards
	default:
		return err
	}
	return notExecuted(store.ReasonUnavailable, fmt.Errorf("%w: %w", explanation, replyError(text)))
}
