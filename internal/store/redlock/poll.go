package redlock

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/voting"
)

// request performs an operation on the node with the given index.
type request func(ctx context.Context, node int) response

// response is the outcome of a request on one node.
type response struct {
	voting.Result

	node    int
	attempt store.Token   // the value at the key; Token is the claim that it belongs to
	next    store.Token   // the attempt that a release passed the lock to
	grants  []store.Grant // the result of Holders
	err     error
}

func (r response) pending() bool   { return r.err == errPending }
func (r response) succeeded() bool { return r.err == nil }
func (r response) rejected() bool  { return isRejection(r.err) }
func (r response) conflict() bool  { return errors.Is(r.err, store.ErrKeyConflict) }
func (r response) decided() bool   { return r.succeeded() || r.rejected() }
func (r response) unknown() bool   { return isUnknown(r.err) }
func (r response) granted() bool   { return r.succeeded() && r.Fence > 0 }
func (r response) refused() bool   { return r.succeeded() && !r.admits() }
func (r response) free() bool      { return r.refused() && r.State == store.LockFree && r.ExpiresIn == 0 }

// admits reports whether the node has granted the lock, or would with another fence.
func (r response) admits() bool { return r.granted() || r.succeeded() && r.Highest > 0 }

// timedOut reports whether the node has not responded in time, or was skipped for that reason.
func (r response) timedOut() bool {
	return r.err == errSkipped || reasonOf(r.err) == store.ReasonTimeout
}

// sameHolder reports whether two nodes name the same holder. All shared holders count as
// one, because each node may describe a different one of them.
func (r response) sameHolder(other response) bool {
	return r.attempt == other.attempt || r.HolderCount > 0 && other.HolderCount > 0
}

// poll sends at most one request to each node and collects the responses. One
// goroutine uses it at a time.
type poll struct {
	store   *Store
	head    int
	healthy int // number of healthy nodes at the start

	start     time.Time
	deadline  time.Time
	responses []response // by node
	incoming  chan response
}

// newPoll returns a poll whose requests have the deadline of ctx. Canceling ctx
// later does not abort them: the slower nodes must execute a request too.
func (s *Store) newPoll(ctx context.Context) *poll {
	p := &poll{
		store:     s,
		start:     time.Now(),
		responses: make([]response, len(s.nodes)),
		incoming:  make(chan response, len(s.nodes)),
	}
	p.head, p.healthy = s.head()
	for i := range p.responses {
		p.responses[i] = response{node: i, err: errNotSent}
	}

	switch deadline, ok := ctx.Deadline(); {
	case ctx.Err() != nil:
		p.deadline = p.start
	case ok:
		p.deadline = deadline
	default:
		p.deadline = p.start.Add(store.MaxRequestTimeout)
	}
	return p
}

// launch starts a task that must lead to one call of deliver for node i.
func (p *poll) launch(i int, task func()) {
	if p.deadline.After(p.start) && p.store.spawn(task) {
		p.responses[i].err = errPending
	}
}

// deliver hands over the response of node i. Any goroutine may call it.
func (p *poll) deliver(i int, r response) {
	r.node = i
	r.attempt = r.Token
	r.Token = claimToken(r.Token)
	p.incoming <- r
}

// send sends a request to node i in the background.
func (p *poll) send(i int, req request) {
	p.launch(i, func() {
		ctx, cancel := context.WithDeadline(context.Background(), p.deadline)
		defer cancel()
		p.deliver(i, req(ctx, i))
	})
}

// sendAll sends a request to every node that has not had one.
func (p *poll) sendAll(req request) {
	for i, r := range slices.Backward(p.responses) {
		if r.err == errNotSent {
			p.send(i, req)
		}
	}
}

// receive records one response. It returns false if ctx or the timeout ends first.
func (p *poll) receive(ctx context.Context, timeout <-chan time.Time) bool {
	select {
	case r := <-p.incoming:
		p.responses[r.node] = r
		return true
	case <-timeout:
		return false
	case <-ctx.Done():
		return false
	}
}

// wait collects responses in two phases. Until required returns true, it waits as long
// as ctx allows. Then it waits for the other responsive nodes until they are overdue. A
// non-nil final ends the second phase early by returning true; it is called only after
// the head has responded, because reads prefer the head's description of a lock.
func (p *poll) wait(ctx context.Context, required, final func() bool) {
	for p.count(response.pending) > 0 && !required() {
		if !p.receive(ctx, nil) {
			return
		}
	}

	// Allow the other nodes at least twice the time that the majority took. A slow
	// majority suggests a delay in this process or its network.
	minLimit := 2 * time.Since(p.start)
	for final == nil || p.responses[p.head].pending() || !final() || p.backlogged() {
		n := p.straggler()
		if n == nil {
			return
		}

		overdue := p.start.Add(max(n.responseLimit(), minLimit))
		if !p.receive(ctx, timerUntil(overdue)) {
			if ctx.Err() == nil {
				n.markOverdue(p.start)
			}
			return
		}
	}
}

// backlogged reports whether a response is pending from a node with too many requests.
func (p *poll) backlogged() bool {
	return p.count(func(r response) bool {
		return r.pending() && p.store.nodes[r.node].inFlight.Load() > maxBacklog
	}) > 0
}

// straggler returns the first responsive node whose response is pending, or nil. While
// p.incoming has unread responses, every node counts as responsive, because one of
// those responses may come from it.
func (p *poll) straggler() *node {
	for i, n := range p.store.nodes {
		if p.responses[i].pending() && (!n.unresponsive.Load() || len(p.incoming) > 0) {
			return n
		}
	}
	return nil
}

func (p *poll) count(matches func(response) bool) int {
	n := 0
	for _, r := range p.responses {
		if matches(r) {
			n++
		}
	}
	return n
}

// majority reports whether a majority of the responses matches.
func (p *poll) majority(matches func(response) bool) bool {
	return p.count(matches) >= p.store.majority
}

// quorumKnown reports whether a majority of the nodes has given a definite response
// (success or rejection). It is also true once too many nodes have failed for such a
// majority.
func (p *poll) quorumKnown() bool {
	possible := func(r response) bool { return r.decided() || r.pending() }
	return p.majority(response.decided) || !p.majority(possible)
}

// agreed reports whether the request succeeded on a majority of the nodes, or was
// rejected by a majority.
func (p *poll) agreed() bool {
	return p.majority(response.succeeded) || p.majority(response.rejected)
}

// mostCommon returns the most frequent state of the lock among the matching
// responses, and the number of nodes that reported it.
func (p *poll) mostCommon(matches func(response) bool) (result store.AcquireResult, votes int) {
	for _, a := range p.responses {
		if !matches(a) {
			continue
		}
		same := p.count(func(b response) bool {
			return matches(b) && a.State == b.State && a.sameHolder(b)
		})
		if same > votes {
			result = a.AcquireResult
			votes = same
		}
	}
	return result, votes
}

// writeError returns the outcome of a write that needs a majority.
func (p *poll) writeError() error {
	switch {
	case p.majority(response.succeeded):
		return nil
	case p.majority(response.rejected):
		return p.rejection()
	}
	return p.failure(p.count(response.succeeded)+p.count(response.unknown) == 0)
}

// rejection returns the error of a node that rejected the request, preferably the head.
// A break comes first, because a node that it missed knows nothing of it.
func (p *poll) rejection() (err error) {
	for i, r := range p.responses {
		if errors.Is(r.err, store.ErrBroken) {
			return r.err
		}
		if r.rejected() && (err == nil || i == p.head) {
			err = r.err
		}
	}
	return err
}

// failure returns the error for a poll without a majority. Its reason is no_quorum,
// unless a majority responded with one other reason.
func (p *poll) failure(certain bool) *store.Error {
	failure := &store.Error{Reason: store.ReasonNoQuorum, Certain: certain}
	for _, r := range p.responses {
		if r.decided() {
			continue
		}

		reason := reasonOf(r.err)
		sameReason := func(other response) bool { return reasonOf(other.err) == reason }
		if !isUnreachable(r.err) && p.majority(sameReason) {
			failure.Reason = reason
		}
	}
	failure.Err = p.causes(failure.Reason)
	return failure
}

// pause returns the pause of the node whose return completes a majority. A node that has yet to
// respond may be usable, so the real end can be later.
func (p *poll) pause() store.RestartGuardError {
	var pauses []store.RestartGuardError
	usable := 0
	for _, r := range p.responses {
		pause, paused := store.PauseOf(cmp.Or(r.err, r.Refusal))
		switch {
		case paused:
			pauses = append(pauses, pause)
		case r.decided(), r.pending():
			usable++
		}
	}
	if len(pauses) == 0 {
		return store.RestartGuardError{}
	}

	slices.SortFunc(pauses, func(a, b store.RestartGuardError) int { return a.Ends.Compare(b.Ends) })
	return pauses[min(max(p.store.majority-usable, 1), len(pauses))-1]
}

// causes joins the errors of the nodes. Clients see the first public message among them. If a
// majority has given the reason, advice for an unreachable node, such as to renew its
// certificate, would hide the advice that helps. Only the text of such an error is kept.
func (p *poll) causes(reason store.Reason) error {
	var causes []error
	paused := reason == store.ReasonRecovering
	if paused {
		causes = append(causes, p.pause())
	}
	for i, r := range p.responses {
		if r.decided() || paused && (store.IsRecovering(r.err) || r.pending()) {
			continue
		}

		cause := p.store.nodes[i].wrap(r.err)
		if reason != store.ReasonNoQuorum && isUnreachable(cause) && store.HasAdvice(cause) {
			cause = errors.New(cause.Error())
		}
		causes = append(causes, cause)
	}
	return errors.Join(causes...)
}

// timerUntil fires at the deadline, but not at once: after a pause of this process,
// responses that have already arrived must be read first.
func timerUntil(deadline time.Time) <-chan time.Time {
	return time.After(max(time.Until(deadline), time.Millisecond))
}
