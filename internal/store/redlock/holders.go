package redlock

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/locksidecar/locksidecar/internal/store"
)

// Holders implements [store.HolderReader]. It returns the grants that a majority stores.
// It reports a free lock only if the missing responses cannot hide a holder.
func (s *Store) Holders(ctx context.Context, key store.Key) ([]store.Grant, error) {
	p := s.newPoll(ctx)
	p.sendAll(func(ctx context.Context, i int) (r response) {
		r.err = s.call(ctx, s.nodes[i], func(ctx context.Context) (err error) {
			r.grants, err = s.nodes[i].Holders(ctx, key)
			return err
		})
		return r
	})
	p.wait(ctx, p.quorumKnown, nil)

	switch {
	case p.majority(response.conflict):
		return nil, store.ErrKeyConflict
	case !p.majority(response.succeeded):
		return nil, p.failure(true)
	}

	votes := make(map[store.Token][]store.Grant)
	for _, r := range p.responses {
		for claim, grant := range latestAttempts(r.grants) {
			votes[claim] = append(votes[claim], grant)
		}
	}

	var grants []store.Grant
	mostVotes := 0
	for _, copies := range votes {
		mostVotes = max(mostVotes, len(copies))
		if len(copies) >= s.majority {
			grants = append(grants, s.merge(copies))
		}
	}

	missing := len(s.nodes) - p.count(response.decided)
	if len(grants) == 0 && mostVotes+missing >= s.majority {
		return nil, errMissingVotes
	}

	// Sorting by token gives the grants without a fence the same order in every read.
	slices.SortFunc(grants, func(a, b store.Grant) int { return cmp.Compare(a.Token.Reveal(), b.Token.Reveal()) })
	store.SortGrants(grants)
	return grants, nil
}

// merge describes a grant by its copies on at least a majority of the nodes.
func (s *Store) merge(copies []store.Grant) store.Grant {
	merged := copies[0]
	if merged.State == store.LockMinHold {
		// A holder's tombstones are all equal, so a node that missed a release has an earlier one.
		merged = slices.MaxFunc(copies, func(a, b store.Grant) int { return cmp.Compare(a.Fence, b.Fence) })
	}
	merged.Token = claimToken(merged.Token)

	var fences []store.Fence
	for _, grant := range copies {
		fences = append(fences, grant.Fence)
	}
	slices.Sort(fences)
	merged.Fence = agreedFence(fences, s.majority)
	if merged.Limit == store.Shared {
		merged.Fence = exactFence(fences, s.majority)
	}
	return merged
}

// latestAttempts indexes the grants of one node by claim. A node can still have an
// abandoned attempt of a shared claim beside the current one.
func latestAttempts(grants []store.Grant) map[store.Token]store.Grant {
	number := func(grant store.Grant) uint64 {
		_, _, n := parseToken(unbroken(grant.Token))
		return n
	}

	latest := make(map[store.Token]store.Grant, len(grants))
	for _, grant := range grants {
		if claim := claimToken(grant.Token); number(grant) >= number(latest[claim]) {
			latest[claim] = grant
		}
	}
	return latest
}

// Watch implements [store.HolderReader]. Any node's change may complete a majority.
func (s *Store) Watch(ctx context.Context, key store.Key, changed func()) {
	var watchers sync.WaitGroup
	for _, n := range s.nodes {
		watchers.Go(func() { n.Watch(ctx, key, changed) })
	}
	watchers.Wait()
}
