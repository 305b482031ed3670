package redlock

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/voting"
)

// Shared claims do not exclude each other, so the nodes see them in different orders. If each
// node issued its own fencing token, they would rarely agree. Only the head issues one, and
// the other nodes vote for exactly that token:
//
//  1. In the first round, a node accepts the token only if it is the highest so far.
//  2. If too few do, the claim has learned the highest token of a majority, which no earlier
//     grant exceeds. The head issues a token above that. In the second round, a node accepts
//     it in any order, unless it may have given it to another claim.
//
// A grant needs the same token on a majority. Tokens are therefore distinct whichever node
// is the head, and concurrent claims cannot make the second round fail.

// plainFenceRetries is the number of retries that propose the lowest possible fence.
const plainFenceRetries = 3

// maxSharedLead is how far retries may push the fences past the local clock.
const maxSharedLead = 2 * time.Second

// sharedRequest returns the request of a shared claim that proposes the given fence.
func (c *claim) sharedRequest(p *poll, fence store.Fence) request {
	head := p.head
	votes := c.votes // a slow request must not use the votes of a later attempt
	ballot := voting.Ballot{Fence: fence, AnyOrder: c.minSharedFence > 0}

	return func(ctx context.Context, i int) response {
		if i == head {
			return votes[i].acquire(ctx, fence)
		}
		return votes[i].cast(ctx, ballot)
	}
}

// exactFence returns the fence that a majority has among sorted fences, or 0.
func exactFence(fences []store.Fence, majority int) store.Fence {
	for i := majority - 1; i < len(fences); i++ {
		if fences[i] == fences[i-majority+1] {
			return fences[i]
		}
	}
	return 0
}

// raiseSharedFence prepares the next round, after a majority had room for the claim but did
// not agree on its fence.
func (c *claim) raiseSharedFence(p *poll) {
	var acceptable []store.Fence // the lowest for each node
	for _, r := range p.responses {
		if r.admits() {
			acceptable = append(acceptable, max(r.Fence, r.Highest+1))
		}
	}
	slices.Sort(acceptable)

	fence := acceptable[c.store.majority-1]
	if fence > fenceLimit(acceptable[0]) {
		return
	}

	// Rounds keep failing only if the other nodes issue fences meanwhile, to writers or to
	// readers with another head. Those fences follow the clock, so allow for the time of a round.
	c.fenceRetries++
	if c.fenceRetries > plainFenceRetries {
		round := time.Since(p.start)
		lead := store.Fence((round + rand.N(round+fenceLead)).Microseconds())
		limit := store.Fence(time.Now().Add(maxSharedLead).UnixMicro())
		fence = max(fence, min(fence+lead, limit))
	}
	c.minSharedFence = fence
}
