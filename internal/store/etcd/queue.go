package etcd

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/locksidecar/locksidecar/internal/store"
)

// lastSecondEstimate is reported for a lease with less than a second left, which etcd
// rounds down to 0. Waiters poll when the reported time has passed.
const lastSecondEstimate = 500 * time.Millisecond

// queue is a snapshot of one lock's entries: the holders, then the waiters. Requests share
// it, so it must not be modified.
type queue struct {
	dir  string
	kvs  []*mvccpb.KeyValue // by creation revision
	head *entry             // kvs[0] decoded; nil if the queue is empty

	admitted int         // the number of holders in kvs, including tombstones
	limit    store.Limit // the lowest among those holders
	unlisted int         // further holders, which were only counted; see parseSummary

	revision int64

	// readRevision is the revision of the read on which the snapshot is based. Any change
	// after it is known only from a watch.
	readRevision int64

	reading *reading // nil if the snapshot comes from a view
}

// setEntries replaces the entries and applies the admission rule.
func (q *queue) setEntries(kvs []*mvccpb.KeyValue) {
	q.kvs = kvs
	q.head = nil
	if len(kvs) > 0 {
		q.head = parseEntry(q.dir, kvs[0])
	}

	q.admitted = 0
	q.limit = store.Shared
	sameLimit := []byte(limitDir(q.dir, q.limit))
	for _, kv := range kvs {
		limit := q.limit
		if !bytes.HasPrefix(kv.Key, sameLimit) {
			limit = min(limit, parseLimit(q.dir, kv.Key))
			sameLimit = []byte(limitDir(q.dir, limit))
		}
		if q.admitted >= limit.Capacity() {
			break
		}
		q.admitted++
		q.limit = limit
	}
}

// after returns a copy of q that includes the events, and the creation revisions of the
// entries that they have removed.
func (q *queue) after(events []*mvccpb.Event) (next *queue, removed []int64) {
	next = &queue{dir: q.dir, revision: q.revision, readRevision: q.readRevision}
	next.kvs = append(make([]*mvccpb.KeyValue, 0, len(q.kvs)+len(events)), q.kvs...)

	for _, event := range events {
		kv := event.Kv
		if kv.GetModRevision() <= q.revision {
			continue
		}
		next.revision = kv.ModRevision

		if event.Type == mvccpb.Event_PUT {
			next.put(kv)
		} else if i := next.position(string(kv.Key)); i >= 0 {
			removed = append(removed, next.kvs[i].CreateRevision)
			next.kvs = slices.Delete(next.kvs, i, i+1)
		}
	}

	next.setEntries(next.kvs)
	return next, removed
}

// put adds or replaces an entry. Another program can create several in one revision.
func (q *queue) put(kv *mvccpb.KeyValue) {
	i, found := slices.BinarySearchFunc(q.kvs, kv, func(a, b *mvccpb.KeyValue) int {
		return cmp.Or(cmp.Compare(a.CreateRevision, b.CreateRevision), bytes.Compare(a.Key, b.Key))
	})
	if found {
		q.kvs[i] = kv
	} else {
		q.kvs = slices.Insert(q.kvs, i, kv)
	}
}

// withoutEndedMinHold returns q without the tombstone of a minimum hold that has ended.
func (q *queue) withoutEndedMinHold() *queue {
	if !q.minHoldEnded() {
		return q
	}
	rest := *q
	rest.setEntries(q.kvs[1:])
	return &rest
}

// freePermits returns how many new entries with the given limit would be admitted.
func (q *queue) freePermits(limit store.Limit) int {
	if len(q.kvs) > q.admitted {
		return 0
	}
	return max(0, min(q.limit, limit).Capacity()-q.admitted-q.unlisted)
}

// holders decodes the admitted entries.
func (q *queue) holders() []*entry {
	holders := make([]*entry, q.admitted)
	for i := range holders {
		holders[i] = q.entry(i)
	}
	return holders
}

// entry decodes an entry. The caller may modify the result.
func (q *queue) entry(position int) *entry {
	if position == 0 {
		head := *q.head
		return &head
	}
	return parseEntry(q.dir, q.kvs[position])
}

// index returns the position of the entry with the given creation revision, or -1.
func (q *queue) index(created int64) int {
	i, found := slices.BinarySearchFunc(q.kvs, created, func(kv *mvccpb.KeyValue, created int64) int {
		return cmp.Compare(kv.CreateRevision, created)
	})
	if !found {
		return -1
	}
	return i
}

// admits reports whether the entry with the given creation revision is a holder.
func (q *queue) admits(created int64) bool {
	i := q.index(created)
	return i >= 0 && i < q.admitted
}

// reflects reports whether q includes what has happened to e, whose name has since been
// read as stored. stored is nil if the name did not exist.
func (q *queue) reflects(e *entry, stored *mvccpb.KeyValue) bool {
	i := q.index(e.created)
	if i < 0 {
		return true
	}
	return stored.GetCreateRevision() == e.created && q.kvs[i].ModRevision >= stored.GetModRevision()
}

// find returns the entry with the given token and its position, or nil. If name is not
// empty, only that key is decoded.
func (q *queue) find(token store.Token, name string) (*entry, int) {
	if q.head != nil && q.head.token() == token {
		return q.entry(0), 0
	}

	for position, kv := range q.kvs {
		if name != "" && name != string(kv.Key) {
			continue
		}
		if e := q.entry(position); e.token() == token {
			return e, position
		}
	}
	return nil, 0
}

// position returns the index of the named entry, or -1.
func (q *queue) position(name string) int {
	return slices.IndexFunc(q.kvs, func(kv *mvccpb.KeyValue) bool { return string(kv.Key) == name })
}

func (q *queue) contains(name string) bool { return q.position(name) >= 0 }

// lossError returns the error for a claim that is not admitted.
func (q *queue) lossError(token store.Token) error {
	broken := func(e *entry) bool { return e.owner == token && e.value.Ended == store.LockBroken }
	switch {
	case slices.ContainsFunc(q.holders(), broken):
		return store.ErrBroken
	case q.head == nil || q.head.value.Waits:
		return store.ErrGone
	}
	return store.ErrTaken
}

// hasConflict reports whether the head has no lease. Such a key is not a lock.
func (q *queue) hasConflict() bool { return q.head != nil && q.head.lease.id == 0 }

// minHoldEnded reports whether the head is the tombstone of a minimum hold that has ended.
func (q *queue) minHoldEnded() bool {
	if q.head == nil {
		return false
	}
	left, ok := q.head.minHoldLeft()
	return ok && left <= 0
}

// representative returns the oldest holder that is not a tombstone, or else the head.
func (q *queue) representative() *entry {
	for position := range q.admitted {
		if e := q.entry(position); e.value.Ended == "" {
			return e
		}
	}
	return q.head
}

// lockInfo describes q.
func (s *Store) lockInfo(ctx context.Context, q *queue) (info store.LockInfo, err error) {
	e := q.representative()
	if e == nil {
		return store.LockInfo{State: store.LockFree}, nil
	}

	info = store.LockInfo{State: store.LockUnknown, Token: e.token(), QueueLength: len(q.kvs) - q.admitted}
	if q.hasConflict() {
		return info, nil
	}

	info.State = e.state()
	info.Holder = e.holder()
	if q.limit != store.Exclusive {
		info.Limit = q.limit
		info.HolderCount = q.admitted
	}
	info.ExpiresIn, err = s.expiresIn(ctx, e)
	return info, err
}

// expiresIn returns the time for which e occupies the lock unless it is renewed.
func (s *Store) expiresIn(ctx context.Context, e *entry) (time.Duration, error) {
	if left, ok := e.minHoldLeft(); ok {
		return max(left, 0), nil
	}

	id := e.lease.id
	left, err := s.expiryReads.do(ctx, id, func(ctx context.Context) (time.Duration, error) {
		return s.leases.remaining(ctx, id)
	})
	return max(left, lastSecondEstimate), err
}
