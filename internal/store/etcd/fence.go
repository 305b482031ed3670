package etcd

import (
	"context"
	"fmt"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/locksidecar/locksidecar/internal/store"
)

// maxFenceLag is how far a fencing token may be behind the wall clock. Tokens rise across
// a restore from a snapshot if etcd was down for longer than this.
const maxFenceLag = 500 * time.Millisecond

// fenceStep is the unit in which the base rises. Sidecars with synchronised clocks therefore
// agree on the current base without reading it.
const fenceStep = int64(maxFenceLag / 2 / time.Microsecond)

func roundDownToStep(base int64) int64 { return base - base%fenceStep }
func roundUpToStep(base int64) int64   { return roundDownToStep(base + fenceStep - 1) }

// fenceBase is a stored number that all locks share. A fencing token is the creation
// revision of the holder's entry plus the base at a time when that entry was admitted.
// Neither decreases, so tokens rise whatever the clocks do.
//
// Restoring a snapshot lowers both the revision and the base. To keep tokens rising
// even then, the base is raised to keep the sum close to the wall clock in
// microseconds.
type fenceBase struct {
	value    int64
	modified int64 // revision; 0 if the key does not exist
}

// reading is what a transaction has shown besides a lock's entries.
type reading struct {
	base     fenceBase
	revision int64
	term     uint64
}

func (s *Store) opGetFenceBase() clientv3.Op { return clientv3.OpGet(s.config.fenceKey()) }

// readingOf decodes a response whose last result is that of opGetFenceBase.
func (s *Store) readingOf(response *clientv3.TxnResponse) *reading {
	base := parseFenceBase(response.Responses[len(response.Responses)-1])

	highest := s.highestFenceBase.Load()
	for base.value > highest && !s.highestFenceBase.CompareAndSwap(highest, base.value) {
		highest = s.highestFenceBase.Load()
	}
	return &reading{base: base, revision: response.Header.GetRevision(), term: response.Header.GetRaftTerm()}
}

// parseFenceBase decodes a read of the fence key. No token can have come from an invalid
// value, so that counts as 0 and is overwritten by the next grant.
func parseFenceBase(response *pb.ResponseOp) fenceBase {
	kvs := response.GetResponseRange().GetKvs()
	if len(kvs) == 0 {
		return fenceBase{}
	}

	n, err := strconv.ParseInt(string(kvs[0].Value), 10, 64)
	if err != nil || n < 0 || n > int64(store.MaxFence) {
		n = 0
	}
	return fenceBase{value: n, modified: kvs[0].ModRevision}
}

// formatFenceBase pads to the width of store.MaxFence, so that etcd can compare bases.
func formatFenceBase(n int64) string { return fmt.Sprintf("%016d", n) }

// predictFenceBase returns the base for an entry that is about to be created, and whether
// the stored base must be raised to it. The transaction that creates the entry does that, so
// that the grant rarely needs a write of its own for the base. The result is 0 if fencing
// tokens are about to be exhausted.
func (s *Store) predictFenceBase(limit store.Limit, target store.Fence) (base int64, raise bool) {
	revision := s.cluster.revision.Load()
	known := s.highestFenceBase.Load()

	base = max(known, roundDownToStep(time.Now().UnixMicro()-revision))
	base = baseForTarget(base, revision, int64(target))
	if limit != store.Exclusive {
		base = roundUpToStep(base) // see lowestUniqueBase
	}

	if target > store.MaxFence || base+revision > int64(store.MaxFence)-fenceStep {
		return 0, false
	}
	return base, base > known
}

// opRaiseFenceBase raises the stored base, unless it is as high already.
func (s *Store) opRaiseFenceBase(base int64) clientv3.Op {
	raise := clientv3.OpPut(s.config.fenceKey(), formatFenceBase(base))
	return clientv3.OpTxn([]clientv3.Cmp{s.fenceBaseAbove(base - 1)}, nil, []clientv3.Op{raise})
}

// fenceBaseAbove is false if no base is stored yet, as is any comparison of a missing value.
func (s *Store) fenceBaseAbove(base int64) clientv3.Cmp {
	return clientv3.Compare(clientv3.Value(s.config.fenceKey()), ">", formatFenceBase(base))
}

// newFence returns a fencing token for the claim's entry, at most maxFenceLag below target.
// q admits the entry, and r is no older than q.
func (c *claim) newFence(ctx context.Context, q *queue, r *reading, target store.Fence) (store.Fence, error) {
	s := c.store
	key := s.config.fenceKey()
	created := c.entry.created

	for {
		base := baseForTarget(q.lowestUniqueBase(c.entry, r), created, int64(target))

		// If the stored base was lost, even a small lag could make the token fall.
		highest := s.highestFenceBase.Load()
		if r.base.value < highest {
			base = max(base, min(roundUpToStep(highest), roundUpToStep(int64(target)-created)))
		}

		fence := store.Fence(base + created)
		if fence > store.MaxFence || target > store.MaxFence {
			return 0, fmt.Errorf("fencing tokens are exhausted: check the system clock and the etcd key %q", key)
		}
		if base == r.base.value {
			return fence, nil
		}

		unchanged := clientv3.Compare(clientv3.ModRevision(key), "=", r.base.modified)
		next, raised, err := c.readFenceBase(ctx, []clientv3.Cmp{unchanged}, clientv3.OpPut(key, formatFenceBase(base)))
		if err != nil {
			return 0, err
		}
		if raised {
			s.highestFenceBase.CompareAndSwap(highest, base) // forgets a base that was lost
			return fence, nil
		}
		r = next
	}
}

// readFenceBase applies writes if all conditions hold, and then reads the base. It returns
// errStale unless the same transaction finds the claim's entry unchanged.
func (c *claim) readFenceBase(ctx context.Context, conditions []clientv3.Cmp, writes ...clientv3.Op) (r *reading, applied bool, err error) {
	reads := []clientv3.Op{clientv3.OpGet(c.entry.name, clientv3.WithKeysOnly()), c.store.opGetFenceBase()}
	response, err := c.store.kv.Txn(ctx).If(conditions...).Then(append(writes, reads...)...).Else(reads...).Commit()
	if err != nil {
		return nil, false, err
	}

	n := len(response.Responses)
	if n < len(reads) {
		return nil, false, errMalformed
	}
	if firstKeyValue(response.Responses[n-2]).GetModRevision() != c.entry.modified {
		return nil, false, c.markStale()
	}
	return c.store.readingOf(response), response.Succeeded, nil
}

// baseForTarget returns base, or a higher one if the token would be too far below target.
//
// A token above its target raises all later targets, so rounding up each time would make
// tokens run ahead of the clock. It is done only if the target is far ahead anyway: the
// clock then cannot keep tokens rising after a data loss.
func baseForTarget(base, created, target int64) int64 {
	fence := base + created
	switch {
	case target-fence < maxFenceLag.Microseconds():
		return base
	case target-max(fence, time.Now().UnixMicro()) > time.Minute.Microseconds():
		return roundUpToStep(target - created)
	}
	return roundDownToStep(target - created)
}

// lowestUniqueBase returns the lowest base, from the stored one upwards, that cannot give e
// the fencing token of another holder.
//
// A newer entry may have accepted the lock before e, with a lower base. Holders that share
// a lock use only multiples of fenceStep, so their tokens can be equal only if their
// revisions differ by such a multiple. In that case, e skips the other's possible tokens.
// It does the same for the revisions between those of q and r, of which it knows nothing.
func (q *queue) lowestUniqueBase(e *entry, r *reading) int64 {
	if e.limit == store.Exclusive {
		return r.base.value
	}

	var skip int64
	for other := e.created + fenceStep; other <= r.revision; other += fenceStep {
		if other > q.revision || q.index(other) >= 0 {
			skip = other - e.created + fenceStep
		}
	}

	// The stored base can be any number, so round up.
	return roundUpToStep(r.base.value) + skip
}
