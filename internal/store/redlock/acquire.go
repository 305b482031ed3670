package redlock

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/retry"
	"github.com/locksidecar/locksidecar/internal/store"
)

// maxRoundBackoff limits the delay between two rounds of one Acquire.
// Split votes need a wider random delay than retry.Backoff has for a failed server.
const maxRoundBackoff = 64 * time.Millisecond

// strategy says which requests a round sends.
type strategy int

const (
	allAtOnce   strategy = iota // one round trip, but competing claims can split the votes
	headFirst                   // only the claim that wins the head requests the other votes
	inspectOnly                 // watch a competitor without taking votes from it
)

// verdict is what the responses of a round amount to.
type verdict int

const (
	final      verdict = iota // granted, refused or failed
	leading                   // the claim has the head's vote or a majority, and needs another round
	unnumbered                // a shared claim has a majority, which has yet to agree on its fence
	uncertain                 // it lacks the head's vote, but missing responses may hide a majority
	outvoted                  // a competitor has a majority without the head, and may still withdraw
	blocked                   // a waiter has only the head's vote, which may be stale
	split                     // no claim has a majority, and this one must give way
)

// outcome is a verdict, and what Acquire returns if no further round follows.
type outcome struct {
	verdict verdict
	result  store.AcquireResult
	err     error
}

// Acquire implements [store.Claim]. A claim is refused only because of one specific
// competitor: one that has a majority, or that is queued on the head.
func (c *claim) Acquire(ctx context.Context, minFence store.Fence) (store.AcquireResult, error) {
	// Each node counts for itself: with a limit of 2, three claims could win the nodes
	// AB, BC and AC.
	if c.spec.Limit.IsSemaphore() {
		return store.AcquireResult{}, store.ErrLimitUnsupported
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	if ctx.Err() != nil {
		return store.AcquireResult{}, errNotSent
	}
	o, p := c.compete(ctx, minFence)
	if o.result.State == store.LockMinHold {
		o.result = c.verifyMinHold(ctx, p, o.result)
	}

	grantedOrQueued := o.err == nil && (o.result.Fence > 0 || c.spec.Waits)
	if grantedOrQueued || isUnknown(o.err) {
		return o.result, o.err
	}

	// A waiter with the head's vote is next, and keeps that vote. Any other keeps its position.
	if c.spec.Waits && o.verdict != final {
		if o.verdict == split || o.verdict == uncertain {
			c.giveWay(o.verdict)
		}
		return store.AcquireResult{}, errStillWaiting
	}

	c.giveWay(o.verdict)
	if o.err == nil && c.mayHaveWon {
		return store.AcquireResult{}, errMissingVotes
	}
	return o.result, o.err
}

// compete runs rounds until one is final or more are unlikely to help. When votes
// are split, the claim with the head's vote keeps its votes and the others give
// way. Random backoff decides between processes that disagree about the head.
// It returns the outcome and the poll of the last round.
func (c *claim) compete(ctx context.Context, minFence store.Fence) (outcome, *poll) {
	// Start with the head node if the claim waits, because the head stores the queue. Do
	// the same if a node is unhealthy, because split votes are then hard to resolve. A
	// shared claim must not vote past a queued writer, which a stream of them would starve.
	next := allAtOnce
	if _, healthy := c.store.head(); c.spec.Waits || c.shared() || healthy < len(c.votes) {
		next = headFirst
	}
	o, p := c.round(ctx, next, minFence)

	start := time.Now()
	for backoff := minBackoff; o.verdict != final; backoff = min(2*backoff, maxRoundBackoff) {
		// A live competitor completes or withdraws its attempt within settleTime.
		roundTrip := c.store.roundTrip()
		settleTime := c.store.nodes[p.head].responseLimit() + 2*roundTrip
		elapsed := p.start.Sub(start)
		settled := elapsed > settleTime

		switch {
		case o.verdict == unnumbered && time.Until(p.deadline) > 2*(roundTrip+backoff):
			next = c.completion(p)
		case o.verdict == blocked:
			var ok bool
			if next, ok = c.watchLoneVote(p); !ok {
				return o, p
			}
			c.giveWay(o.verdict)
			start = time.Now()
		case elapsed > 3*settleTime, o.verdict == outvoted && settled:
			return o, p
		case o.err == nil && time.Until(p.deadline) < 2*(roundTrip+backoff):
			return o, p // a refusal is more useful than a round that times out
		case o.verdict == outvoted:
			c.giveWay(o.verdict)
			next = inspectOnly
		case o.verdict == split && settled && p.majority(c.hasRoom):
			c.giveWay(o.verdict)
			next = allAtOnce // the vote on the head is stale
		case o.verdict == split, o.verdict == uncertain && settled:
			c.giveWay(o.verdict)
			next = headFirst
		case !c.spec.Waits:
			next = c.completion(p)
		}

		if !retry.Sleep(ctx, backoff/2+rand.N(backoff)) {
			return o, p
		}
		o, p = c.round(ctx, next, minFence)
	}
	return o, p
}

// verifyMinHold turns a refusal for a minimum hold into an ordinary one, unless a majority
// stores the hold. Callers take it for the record of a run, but one node may have missed
// the removal of that record.
//
// A record on two of three nodes is not copied to the third. While one of the two is down, the
// run is therefore neither skipped nor granted.
func (c *claim) verifyMinHold(ctx context.Context, p *poll, refusal store.AcquireResult) store.AcquireResult {
	stores := func(r response) bool { return r.refused() && r.State == store.LockMinHold }
	known := func() bool {
		return p.majority(stores) || !p.majority(func(r response) bool { return stores(r) || r.pending() })
	}
	p.sendAll(c.store.inspectRequest(c.spec.Key))
	p.wait(ctx, known, known)
	if p.majority(stores) {
		return refusal
	}

	refusal.State = store.LockHeld
	if c.spec.Waits {
		refusal.ExpiresIn = min(refusal.ExpiresIn, minRecheckDelay) // the caller polls again then
	}
	return refusal
}

// completion returns the strategy that keeps the claim's votes and requests the missing ones.
func (c *claim) completion(p *poll) strategy {
	if c.shared() && p.responses[p.head].granted() {
		return headFirst // the head issues the fence
	}
	return allAtOnce
}

// giveWay abandons the current attempt after a round with the given verdict.
func (c *claim) giveWay(v verdict) {
	if (v == leading || v == unnumbered || v == uncertain) && c.possibleVotes() >= c.store.majority {
		c.mayHaveWon = true
	}
	c.abandonAttempt()
}

// round polls the nodes once. If the lock is granted, the poll continues in the
// background and the caller must not use it.
func (c *claim) round(ctx context.Context, how strategy, minFence store.Fence) (outcome, *poll) {
	headNode := c.chooseHead(ctx)
	p := c.store.newPoll(ctx)
	p.head = headNode
	hasQuorum := p.healthy >= c.store.majority
	if c.spec.Waits && hasQuorum && c.queueNode != p.head {
		c.abandonAttempt() // move to the queue on the new head
	}

	minFence = max(minFence, c.minSharedFence, c.store.fences.propose())
	if c.fence > 0 {
		minFence = c.fence // a repeated Acquire returns the same fence
	}

	if how == headFirst && hasQuorum {
		joined := c.votes[p.head].mayExist.Load()
		head := c.acquireHead(ctx, p, minFence)
		c.recordPlace(p)

		switch {
		case head.granted():
			keepsFence := c.shared() && c.fence > 0 // the head may be outside the majority that agreed
			if !keepsFence && head.Fence <= fenceLimit(minFence) {
				minFence = max(minFence, head.Fence)
			}
		case head.conflict():
			// The other nodes decide whether the key is unusable.
		case head.refused() && !c.spec.Waits:
			how = inspectOnly
		case head.refused() && c.possibleVotes() <= 1 && joined:
			return c.checkBlocker(ctx, p), p
		case head.refused() && c.possibleVotes() <= 1:
			return outcome{result: head.AcquireResult}, p // queued
		case (head.unknown() || head.timedOut()) && c.spec.Waits && c.head() == p.head:
			// Only this request has failed. The waiter keeps its queue entry or vote.
			return outcome{err: p.failure(false)}, p
		default:
			// The head has failed, or it refused a waiter that may have votes on other nodes.
			return outcome{verdict: split, err: errSplit}, p
		}
	}

	sent := time.Now()
	switch {
	case how == inspectOnly:
		p.sendAll(c.store.inspectRequest(c.spec.Key))
	case c.shared():
		p.sendAll(c.sharedRequest(p, minFence))
	default:
		p.sendAll(c.acquireRequest(minFence))
	}
	p.wait(ctx, p.quorumKnown, func() bool {
		return p.majority(response.decided) && c.tally(p).verdict == final
	})
	c.recordPlace(p)

	o := c.tally(p)
	switch {
	case o.result.Fence > 0:
		c.fence = o.result.Fence
		c.minSharedFence = 0
		c.recordLease(p, response.granted, c.fence, store.Renewal{TTL: c.spec.TTL, Note: c.spec.Note})
		c.restoreMissing(p, c.votes, func(r response) bool { return !r.granted() })
	case o.verdict == leading && p.majority(response.granted):
		c.store.fences.advance(p, sent)
	case o.verdict == unnumbered:
		c.fence = 0 // an earlier grant may have expired, and a writer may have followed it
		c.raiseSharedFence(p)
	default:
		c.reviewBypass(p)
	}
	return o, p
}

func (c *claim) acquireRequest(minFence store.Fence) request {
	votes := c.votes // a slow request must not use the votes of a later attempt
	return func(ctx context.Context, i int) response { return votes[i].acquire(ctx, minFence) }
}

// hasRoom reports whether a node that did not vote for the claim has no holder that
// excludes it.
func (c *claim) hasRoom(r response) bool {
	return r.free() || r.refused() && r.HolderCount > 0 && r.HolderCount < min(r.Limit, c.spec.Limit).Capacity()
}

// tally evaluates the responses that a round has received so far.
func (c *claim) tally(p *poll) outcome {
	head := p.responses[p.head]
	_, headHasWaiter, _ := parseToken(head.attempt)
	rival, rivalVotes := p.mostCommon(func(r response) bool { return r.refused() && !c.hasRoom(r) })
	mayHaveMajority := c.possibleVotes() >= c.store.majority

	switch {
	case !p.majority(response.decided):
		// A waiter outlasts nodes that are only slow.
		slow := p.majority(func(r response) bool { return r.decided() || r.timedOut() })
		waits := c.spec.Waits && slow
		return outcome{err: p.failure(!mayHaveMajority && !waits)}

	case head.refused() && c.spec.Waits && c.possibleVotes() > 1:
		// The other votes of a queued claim would block the waiter ahead of it.
		return outcome{verdict: split, err: errSplit}

	case head.refused() && headHasWaiter && c.hasLoneVote(p):
		return outcome{verdict: blocked, result: head.AcquireResult}

	case head.refused() && (c.spec.Waits || headHasWaiter || head.QueueLength > 0):
		return outcome{result: head.AcquireResult}

	case p.majority(response.admits) && c.shared():
		if fence := exactFence(p.grantedFences(), c.store.majority); fence > 0 {
			return outcome{result: store.AcquireResult{Fence: fence}}
		}
		return outcome{verdict: unnumbered, err: errMissingVotes}

	case p.majority(response.granted):
		if fence := agreedFence(p.grantedFences(), c.store.majority); fence > 0 {
			return outcome{result: store.AcquireResult{Fence: fence}}
		}
		return outcome{verdict: leading, err: errMissingVotes}

	case p.majority(response.conflict):
		return outcome{err: store.ErrKeyConflict}

	case rivalVotes >= c.store.majority && !mayHaveMajority && !c.spec.Waits:
		if head.granted() || c.hasRoom(head) || head.Token == c.Token() {
			return outcome{verdict: outvoted, result: rival}
		}
		return outcome{result: rival}

	case head.granted() && c.spec.Waits && rivalVotes > 0:
		// The waiter is next, and the previous holder's release may be in flight.
		return outcome{verdict: leading, result: rival}

	case head.granted():
		return outcome{verdict: leading, err: errMissingVotes}

	case mayHaveMajority:
		return outcome{verdict: uncertain, err: errMissingVotes}
	}
	return outcome{verdict: split, err: errSplit}
}
