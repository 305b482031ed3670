package fleet

import (
	"net/http"
	"syscall"
	"testing"
	"time"
)

const (
	key        = "leader"
	defaultTTL = 30 * time.Second

	// maxHandOver is the documented time from a release to the grant of the next live waiter.
	maxHandOver = 8 * time.Second
)

// queue is a set of requests that wait for key.
type queue struct {
	t       *testing.T
	pending int
	ended   chan endedWait
}

type endedWait struct {
	response
	sidecar *sidecar
	at      time.Time
}

func newQueue(t *testing.T) *queue { return &queue{t: t, ended: make(chan endedWait, 1000)} }

// join adds one waiter in each sidecar.
func (q *queue) join(sidecars ...*sidecar) {
	for _, p := range sidecars {
		q.pending++
		go func() {
			r := p.call(http.MethodPost, "/locks/"+key+"?wait=forever")
			q.ended <- endedWait{response: r, sidecar: p, at: time.Now()}
		}()
	}
}

// serve releases the holder's lock, and then that of each waiter. It ends the test unless each
// release leads to one grant. It returns the time until the first.
func (q *queue) serve(holder *sidecar, grant response) (firstHandOver time.Duration) {
	q.t.Helper()
	for ; q.pending > 0; q.pending-- {
		released := time.Now()
		holder.release(key, grant)

		next := q.next()
		if next.status != http.StatusCreated || next.at.Before(released) || next.FencingToken <= grant.FencingToken {
			q.t.Fatalf("%v after the release of token %d, a waiter got %v; want a later grant", next.at.Sub(released), grant.FencingToken, next.response)
		}
		if firstHandOver == 0 {
			firstHandOver = next.at.Sub(released)
		}
		holder, grant = next.sidecar, next.response
	}
	holder.release(key, grant)
	return firstHandOver
}

func (q *queue) next() endedWait {
	q.t.Helper()
	select {
	case ended := <-q.ended:
		return ended
	case <-time.After(patience):
		q.t.Fatalf("none of %d waiters got the free lock in %v", q.pending, patience)
		return endedWait{}
	}
}

// awaitPolls waits until each sidecar has that many waiters and has polled. It ends the test
// if a request ends instead.
func (q *queue) awaitPolls(waiters int, sidecars ...*sidecar) {
	q.t.Helper()
	for _, p := range sidecars {
		eventually(q.t, "a waiter has polled", func() bool {
			if len(q.ended) > 0 {
				q.t.Fatalf("a waiter got %v, want it to keep waiting", q.next().response)
			}
			return p.metric("locksidecar_waiters") == waiters && p.metric("locksidecar_polls_total") > 0
		})
	}
}

func wantHandOver(t *testing.T, took time.Duration) {
	t.Helper()
	t.Logf("hand-over: %v", took.Round(time.Millisecond))
	if took > maxHandOver {
		t.Errorf("the next live waiter got the lock %v after the release, want at most %v", took, maxHandOver)
	}
}

func manySidecars(t *testing.T, start storeKind) {
	s := start(t, oneServer)
	holder := s.start()
	grant := holder.acquire(key, defaultTTL)

	// Each sidecar joins when it has started, so the arrivals follow the speed of the machine.
	q := newQueue(t)
	var standbys []*sidecar
	for range 100 {
		p := s.start()
		q.join(p)
		standbys = append(standbys, p)
	}
	q.awaitPolls(1, standbys...)
	q.serve(holder, grant)
}

func killedWaiters(t *testing.T, start storeKind) { departedWaiters(t, start, syscall.SIGKILL) }

func terminatedWaiters(t *testing.T, start storeKind) { departedWaiters(t, start, syscall.SIGTERM) }

// departedWaiters ends 20 sidecars at the head of a queue. Together with those that replace
// them, they exceed the 30 waiting sidecars of a Lease.
func departedWaiters(t *testing.T, start storeKind, signal syscall.Signal) {
	s := start(t, oneServer)
	holder := s.start()
	survivor := s.start()
	departing := s.startMany(20)
	replacements := s.startMany(12)
	grant := holder.acquire(key, defaultTTL)

	departed := newQueue(t)
	departed.join(departing...)
	holder.awaitQueue(key, len(departing))
	departed.awaitPolls(1, departing...) // on etcd, the limit applies after a waiter's first second

	live := newQueue(t)
	live.join(survivor)
	holder.awaitQueue(key, len(departing)+1)
	live.awaitPolls(1, survivor)

	for _, p := range departing {
		p.Signal(signal)
	}
	for _, p := range departing {
		p.WaitExit()
	}
	live.join(replacements...)
	wantHandOver(t, live.serve(holder, grant))
}
