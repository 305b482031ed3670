package etcd

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/locksidecar/locksidecar/internal/store"
)

const (
	// minHoldIntervals is the least number of intervals in a long minimum hold. Its tombstone
	// stays for up to two intervals after the hold has ended.
	// An election restarts its lease, which can add the length of the hold. Sidecars go by
	// value.Until, but `etcdctl lock` waits until the tombstone is gone.
	minHoldIntervals = 64

	// revisionsPerLease limits the tombstones of one lease, because etcd deletes them in one
	// step. With authentication, it also checks them all for each new one. The revision counts
	// the writes of all processes. A done record takes at least two writes, so a lease gets up to
	// about 500 of them.
	revisionsPerLease = 1024

	// successGroups is the number of leases for the last successes of one interval, which is
	// about nine hours long.
	successGroups = 64
)

// minHoldLease returns a lease for the tombstone of a minimum hold that ends at until.
//
// etcd syncs its database for every lease that expires, and an election makes all leases with
// the same TTL expire together. With one lease for each done record, that would stall etcd
// until held locks are lost. So the holds that end in the same interval share a lease, also
// across processes, because many store only one.
//
// The result has only an ID, so it is never reused for a lock. No release revokes or renews
// the lease of a tombstone.
func (s *Store) minHoldLease(ctx context.Context, key store.Key, until time.Time) (lease, error) {
	needed := time.Until(until)
	id, expiry := planSharedLease(s.config.KeyPrefix, until, needed, s.leaseGroup(key))

	left, err := s.sharedLeases.do(ctx, id, func(ctx context.Context) (time.Duration, error) {
		return s.leases.grantIfAbsent(ctx, id, expiry)
	})
	if err != nil || left >= needed {
		return lease{id: id}, err
	}

	// The process that granted the lease has a clock that is ahead.
	l, err := s.leases.grant(ctx, fromNow(needed).leaseSeconds())
	return lease{id: l.id}, err
}

// leaseGroup divides the minimum holds of one interval among several leases.
//
// The group of a last success does not follow the revision. Each run replaces it, so every run
// on a busy cluster would leave an empty lease for a month.
func (s *Store) leaseGroup(key store.Key) int64 {
	if key.IsSuccessKey() {
		return -1 - int64(crc32.ChecksumIEEE([]byte(key))%successGroups)
	}
	return s.cluster.revision.Load() / revisionsPerLease
}

// planSharedLease returns the ID and the expiry of the lease for a minimum hold.
func planSharedLease(prefix string, until time.Time, length time.Duration, group int64) (id int64, expiry time.Time) {
	// Powers of two give holds of a similar length the same intervals.
	interval := time.Second
	for 2*interval <= length/minHoldIntervals {
		interval *= 2
	}
	end := until.Truncate(interval).Add(interval)

	// etcd can refuse a write if its lease has keys under a prefix that the user may not write.
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %d %d %d", prefix, interval, end.Unix(), group))
	id = int64(binary.BigEndian.Uint64(sum[:])>>1 | 1)

	// The leases of one interval expire at different times in the next.
	offset := time.Duration(id) % interval
	return id, end.Add(offset.Truncate(time.Second))
}

// grantIfAbsent creates the lease with the given ID unless it exists, and returns its
// remaining time. It reads first, because a grant is a write even if it fails.
func (ls *lessor) grantIfAbsent(ctx context.Context, id int64, expiry time.Time) (time.Duration, error) {
	left, err := ls.remaining(ctx, id)
	if err != nil || left > 0 {
		return left, err
	}

	l, err := ls.grantID(ctx, id, fromNow(time.Until(expiry)).leaseSeconds())
	if is(err, rpctypes.ErrLeaseExist) {
		return ls.remaining(ctx, id)
	}
	return seconds(l.seconds), err
}
