package memory

import (
	"cmp"
	"slices"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/store"
)

// lock is the state of one key.
type lock struct {
	key     store.Key
	now     clock.Instant // time of the current or latest request
	holders []*grant
	queue   []*claim // in FIFO order

	lastFence    store.Fence
	votedFences  []store.Fence // sorted; all numbers up to the first count as used too
	released     store.Token   // the last token released; a late request cannot acquire with it
	unresponsive []*Store      // processes that let an offer expire
}

// grant is one holder of a lock.
type grant struct {
	owner   store.Token     // the claim's token, or a foreign value
	ended   store.LockState // set for a tombstone
	limit   store.Limit
	expires clock.Instant // 0 if there is no TTL

	fence     store.Fence
	since     time.Time
	note      string
	offeredTo *Store // the process that has not accepted its offer yet
}

// token returns the token that can release the grant.
func (g *grant) token() store.Token {
	switch {
	case g.ended == "":
		return g.owner
	case g.limit == store.Exclusive:
		return g.owner.Tombstone(g.ended)
	default: // one pod can have several broken grants
		return store.TokenFromStore(g.owner.Reveal() + "/" + string(g.ended))
	}
}

// find returns the grant that a token can release, or nil.
func (l *lock) find(token store.Token) *grant {
	for _, g := range l.holders {
		if g.token() == token {
			return g
		}
	}
	return nil
}

func (l *lock) free() bool { return len(l.holders) == 0 }

func (l *lock) inMinHold() bool { return !l.free() && l.holders[0].ended == store.LockMinHold }

// hasNoTTL reports whether the key has a value that never expires, which is not a lock.
func (l *lock) hasNoTTL() bool { return !l.free() && l.holders[0].expires == 0 }

// admits reports whether the lock has room for a claim with the given limit.
func (l *lock) admits(limit store.Limit) bool {
	for _, g := range l.holders {
		limit = min(limit, g.limit)
	}
	return len(l.holders) < limit.Capacity()
}

// lossError returns the error for a claim that is not a holder.
func (l *lock) lossError(token store.Token) error {
	if slices.ContainsFunc(l.holders, func(g *grant) bool { return g.owner == token && g.ended == store.LockBroken }) {
		return store.ErrBroken
	}
	if l.free() {
		return store.ErrGone
	}
	return store.ErrTaken
}

func (l *lock) removeExpired() {
	l.holders = slices.DeleteFunc(l.holders, func(g *grant) bool {
		expired := g.expires != 0 && l.now >= g.expires
		if expired && g.offeredTo != nil {
			l.unresponsive = append(l.unresponsive, g.offeredTo)
		}
		return expired
	})
}

// extend sets a grant's TTL, unless that would shorten it.
func (l *lock) extend(g *grant, ttl time.Duration) {
	g.expires = max(g.expires, l.now.Add(max(ttl, time.Millisecond)))
}

// raiseFence makes a grant's fencing token at least the given one.
func (l *lock) raiseFence(g *grant, fence store.Fence) {
	if fence > g.fence {
		g.fence = max(fence, l.lastFence+1)
		l.lastFence = g.fence
	}
}

// dequeue removes and returns the first waiter whose process is alive, if the lock
// admits it. It drops the waiters before that one, unless the lock is full.
func (l *lock) dequeue() *claim {
	for len(l.queue) > 0 && l.admits(store.Shared) {
		first := l.queue[0]
		alive := l.now < first.process.aliveUntil
		if alive && !l.admits(first.spec.Limit) {
			return nil
		}

		l.queue = slices.Delete(l.queue, 0, 1)
		if alive {
			return first
		}
	}
	return nil
}

func (l *lock) describe(g *grant) store.Grant {
	described := store.Grant{
		State:     cmp.Or(g.ended, store.LockHeld),
		Token:     g.token(),
		Fence:     g.fence,
		Limit:     g.limit,
		ExpiresIn: g.expires.Sub(l.now),
	}
	if g.offeredTo != nil {
		described.Fence = 0 // the waiter gets another one when it accepts
	}
	if pod, _, _ := store.ReadValue(g.owner.Reveal()); pod != "" {
		described.Holder = &store.Holder{Pod: pod, Since: g.since, Note: g.note}
	}
	return described
}

func (l *lock) info() store.LockInfo {
	switch {
	case l.free():
		return store.LockInfo{State: store.LockFree, QueueLength: len(l.queue)}
	case l.hasNoTTL():
		return store.LockInfo{State: store.LockUnknown, Token: l.holders[0].owner, QueueLength: len(l.queue)}
	}

	first := l.describe(slices.MinFunc(l.holders, func(a, b *grant) int { return cmp.Compare(a.expires, b.expires) }))
	info := store.LockInfo{
		State:       first.State,
		Token:       first.Token,
		Holder:      first.Holder,
		ExpiresIn:   first.ExpiresIn,
		QueueLength: len(l.queue),
		Limit:       first.Limit,
	}
	for _, g := range l.holders {
		info.Limit = min(info.Limit, g.limit)
		if g.ended == "" {
			info.State = store.LockHeld
		}
	}
	if info.Limit != store.Exclusive {
		info.HolderCount = len(l.holders)
	}
	return info
}
