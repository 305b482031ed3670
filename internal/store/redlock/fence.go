package redlock

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
)

// fenceLead allows for a request that reaches the nodes later than the last one did.
const fenceLead = 200 * time.Microsecond

// maxClockLead matches the limit beyond which Redis rejects a stored fence.
const maxClockLead = 365 * 24 * time.Hour

// fenceClock proposes the fencing tokens of exclusive claims. A node records the proposal or its own clock
// in microseconds, whichever is higher. A proposal that is ahead of all node clocks
// therefore makes the nodes agree in one round.
type fenceClock struct {
	start  time.Time
	offset atomic.Int64 // added to the microseconds since start
}

func (c *fenceClock) propose() store.Fence {
	return store.Fence(time.Since(c.start).Microseconds() + c.offset.Load())
}

// advance moves the clock past the fences of a poll that a majority granted.
func (c *fenceClock) advance(p *poll, sent time.Time) {
	fences := p.grantedFences()
	limit := fenceLimit(fences[0])

	for _, fence := range fences {
		offset := int64(fence) + (fenceLead - sent.Sub(c.start)).Microseconds()
		if fence <= limit && offset > c.offset.Load() {
			c.offset.Store(offset)
		}
	}
}

// fenceLimit returns the highest fence that may be proposed to other nodes. A fence far
// ahead of both the local clock and a known fence would spread one node's broken clock.
func fenceLimit(known store.Fence) store.Fence {
	now := store.Fence(time.Now().UnixMicro())
	return max(known, now) + store.Fence(maxClockLead.Microseconds())
}

// grantedFences returns the fences of the nodes that granted the lock, lowest first.
func (p *poll) grantedFences() []store.Fence {
	var fences []store.Fence
	for _, r := range p.responses {
		if r.granted() {
			fences = append(fences, r.Fence)
		}
	}
	slices.Sort(fences)
	return fences
}

// agreedFence returns the fencing token for the sorted fences of at least a majority, or 0
// if they differ too much. The token is the highest of one majority, so it exceeds all
// earlier tokens. A majority has recorded at least that value, so all later tokens exceed it.
//
// A Redis node keeps that record for five minutes after the lock's TTL, and then relies on its
// clock. Tokens can therefore fall if the nodes' clocks differ by more than five minutes.
func agreedFence(fences []store.Fence, majority int) store.Fence {
	fence := fences[majority-1]
	if recorded := fences[len(fences)-majority]; recorded < fence {
		return 0
	}
	return fence
}
