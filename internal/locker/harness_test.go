package locker_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/locker"
	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/memory"
	"github.com/locksidecar/locksidecar/internal/testutil/lockertest"
	"github.com/locksidecar/locksidecar/internal/testutil/storetest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

const storeTimeout = lockertest.StoreTimeout

// Faults to inject into store requests.
var (
	dropRequest  = storetest.DropRequest
	dropResponse = storetest.DropResponse
	executeLate  = storetest.ExecuteLate
	slowResponse = storetest.DelayResponse(200 * time.Millisecond)
	storeDown    = storetest.Fail(storetest.ErrDown)
)

func slowRequest(_ context.Context, execute func()) error {
	time.Sleep(100 * time.Millisecond)
	execute()
	return nil
}

// env is a test environment: sidecars that share an in-memory store, in virtual time.
type env struct {
	t      *testing.T
	server *memory.Server
	direct store.Store // bypasses injected faults

	boot      time.Time
	suspended atomic.Int64 // total nanoseconds; see suspend
	clockStep atomic.Int64 // nanoseconds added to the store's wall clock
}

// simulate runs a test with two sidecars, "a" and "b", and an empty store.
func simulate(t *testing.T, test func(e *env, s, other *sidecar)) {
	t.Helper()

	verify.InVirtualTime(t, func(t *testing.T) {
		e := &env{t: t, boot: time.Now().Add(-time.Hour)}
		e.server = memory.NewServer(e.now, func() time.Time {
			return time.Now().Add(time.Duration(e.clockStep.Load()))
		})
		e.direct = e.server.Store("")
		t.Cleanup(func() { e.advance(time.Second) }) // let requests in flight finish

		s := e.startSidecar("a")
		other := e.startSidecar("b")
		e.advance(0)
		test(e, s, other)
	})
}

// simulateCase is simulate in a subtest.
func simulateCase(t *testing.T, name string, test func(e *env, s, other *sidecar)) {
	t.Run(name, func(t *testing.T) { simulate(t, test) })
}

func (e *env) now() clock.Instant {
	return clock.Instant(time.Since(e.boot)) + clock.Instant(e.suspended.Load())
}

func (e *env) since(start clock.Instant) time.Duration { return e.now().Sub(start) }

// advance moves virtual time forward, then waits until all goroutines are blocked.
func (e *env) advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (e *env) advanceTo(at clock.Instant) { e.advance(at.Sub(e.now())) }

// suspend simulates a suspended machine: the clock advances, but timers do not.
func (e *env) suspend(d time.Duration) { e.suspended.Add(int64(d)) }

// suspendBeforeResponse returns a fault that suspends the machine during a request.
func (e *env) suspendBeforeResponse(d time.Duration) storetest.Fault {
	return storetest.BeforeResponse(func() { e.suspend(d) })
}

// inspect reads a lock directly from the store.
func (e *env) inspect(key store.Key) store.LockInfo {
	e.t.Helper()

	info, err := e.direct.Inspect(context.Background(), key)
	e.wantErr(err, nil)
	return info
}

// sidecar is a Locker that runs until stop is called or the test ends.
type sidecar struct {
	*locker.Locker
	env     *env
	link    *storetest.Link
	counts  *lockertest.Counts
	journal *memoryJournal // nil without withJournal
	stop    func()
}

type configOption func(*locker.Config)

func (e *env) startSidecar(name string, options ...configOption) *sidecar {
	return e.startSidecarOn(e.server.Store(name), name, options...)
}

// startSidecarOn starts a sidecar. If it has a journal, it restores that first.
func (e *env) startSidecarOn(backend store.Store, name string, options ...configOption) *sidecar {
	s := &sidecar{env: e, link: storetest.NewLink(backend)}
	s.run(s.link, name, options...)
	return s
}

func (s *sidecar) run(backend store.Store, name string, options ...configOption) {
	e := s.env
	s.counts = &lockertest.Counts{}

	cfg := lockertest.Config(e.now)
	cfg.Holder = name
	cfg.Observer = s.counts
	for _, option := range options {
		option(&cfg)
	}

	s.Locker = locker.New(cfg, backend)
	if journal, ok := cfg.Journal.(*memoryJournal); ok {
		s.journal = journal
		s.Restore(journal.saved())
	}

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { s.Run(ctx) })
	s.stop = func() {
		cancel()
		running.Wait()
	}
	e.t.Cleanup(s.stop)
}

type option func(*locker.Request)

func owner(name string) option        { return func(r *locker.Request) { r.Owner = name } }
func note(text string) option         { return func(r *locker.Request) { r.Note = text } }
func ttl(d time.Duration) option      { return func(r *locker.Request) { r.TTL = d } }
func wait(d time.Duration) option     { return func(r *locker.Request) { r.Wait = d } }
func minHold(d time.Duration) option  { return func(r *locker.Request) { r.MinHold = d } }
func maxHold(d time.Duration) option  { return func(r *locker.Request) { r.MaxHold = d } }
func explicit(names ...string) option { return func(r *locker.Request) { r.Explicit = names } }
func bound(r *locker.Request)         { r.Bound = true }
func noRenew(r *locker.Request)       { r.Renew = false }

// request returns a Request that defaults to a TTL of 30 s and automatic renewal.
func request(key store.Key, options ...option) locker.Request {
	r := locker.Request{Key: key, TTL: 30 * time.Second, Renew: true}
	for _, option := range options {
		option(&r)
	}
	return r
}

func (s *sidecar) tryAcquire(key store.Key, options ...option) error {
	_, _, err := s.Acquire(context.Background(), request(key, options...))
	return err
}

// acquire ends the test unless the lock is granted. The client stays connected.
func (s *sidecar) acquire(key store.Key, options ...option) locker.Status {
	s.env.t.Helper()

	grant, _, err := s.Acquire(context.Background(), request(key, options...))
	if err != nil {
		s.env.t.Fatalf("Acquire(%q) = %v, want a grant", key, err)
	}
	return grant
}

// acquireAndClose acts like curl: it receives the grant and closes the connection.
func (s *sidecar) acquireAndClose(key store.Key, options ...option) locker.Status {
	s.env.t.Helper()

	grant := s.acquire(key, options...)
	s.Delivered(grant.ID)
	s.Disconnected(grant.ID, locker.Closed)
	return grant
}

// pendingAcquire is an Acquire call in another goroutine.
type pendingAcquire struct {
	env    *env
	cancel func() // disconnects the client
	done   chan struct{}

	// Set when done is closed.
	grant locker.Status
	err   error
	at    clock.Instant
}

// startAcquire calls Acquire in the background, and advances the time by 1 ms.
func (s *sidecar) startAcquire(key store.Key, options ...option) *pendingAcquire {
	ctx, cancel := context.WithCancel(s.env.t.Context())
	p := &pendingAcquire{env: s.env, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		p.grant, _, p.err = s.Acquire(ctx, request(key, options...))
		p.at = s.env.now()
	}()

	s.env.advance(time.Millisecond)
	return p
}

// enqueue starts a client that waits for the lock for up to an hour.
func (s *sidecar) enqueue(key store.Key) *pendingAcquire {
	return s.startAcquire(key, wait(time.Hour))
}

// result waits for Acquire to return.
func (p *pendingAcquire) result() error {
	<-p.done
	return p.err
}

func handleOf(grant locker.Status) locker.Handle { return locker.Handle{Fence: grant.Fence} }

// release releases a lock without naming an owner or a fencing token.
func (s *sidecar) release(key store.Key) error { return s.releaseAs(key, locker.Handle{}) }

func (s *sidecar) releaseGrant(grant locker.Status) error {
	return s.releaseAs(grant.Key, handleOf(grant))
}

func (s *sidecar) releaseAs(key store.Key, h locker.Handle) error {
	return s.Release(key, h, locker.ReleaseOptions{})
}

func (s *sidecar) acknowledge(key store.Key, h locker.Handle) error {
	_, err := s.Acknowledge(key, h)
	return err
}

func (s *sidecar) extend(grant locker.Status, terms locker.Terms) error {
	_, err := s.Extend(grant.Key, handleOf(grant), terms)
	return err
}
