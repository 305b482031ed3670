package redis

import (
	"context"
	"strconv"

	"github.com/locksidecar/locksidecar/internal/store"
)

// pingKey is a key that no lock can have.
const pingKey store.Key = "#ping:"

// Ping implements [store.Store]. In a cluster, one working master is enough.
func (s *Store) Ping(ctx context.Context) error {
	masters, err := s.topology.masters(ctx)
	if err != nil {
		return connectError(err)
	}

	results := inParallel(masters, func(master *server) (struct{}, error) {
		return struct{}{}, s.pingMaster(ctx, master)
	})
	for range masters {
		err = (<-results).err
		if err == nil {
			break
		}
	}
	return err
}

func (s *Store) pingMaster(ctx context.Context, master *server) error {
	r, err := s.call(ctx, request{script: pingScript, keys: s.pingKeys(master)})
	if m, ok := r.marker(); ok {
		s.raiseAdoptedGuard(m) // a command can end before probeGuard has a reply
	}
	if err != nil {
		return err
	}

	if r.acked < s.config.MinReplicas {
		failure := notReplicated(r.acked, s.config.MinReplicas)
		failure.Certain = true
		return failure
	}
	return nil
}

// pingKeys returns keys on the given master that no lock can use.
func (s *Store) pingKeys(master *server) []string {
	cluster, ok := s.topology.(*clusterTopology)
	if !ok {
		return s.redisKeys(pingKey)
	}

	// The search is bounded, because the master may have just lost its slots.
	var key string
	slots, _ := cluster.currentSlots()
	for i := range slotCount {
		key = s.config.KeyPrefix + string(pingKey) + strconv.Itoa(i)
		if slots.masterFor(key) == master.addr {
			break
		}
	}
	return []string{key}
}
