// Package storetest provides the conformance suite for stores, a link that injects
// faults, and a history checker that detects overlapping holders.
package storetest

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// Fixture is a set of stores that share initially empty data, private to one test.
type Fixture struct {
	Stores []store.Store // one per simulated process, each with Pod as its holder label

	// Put overwrites a key as another program would, without expiry if ttl is 0. Wipe
	// deletes all data.
	Put  func(key store.Key, value string, ttl time.Duration)
	Wipe func()

	// Kill ends a process's background requests. It is nil if only polling keeps a waiter alive.
	Kill func(process int)

	// Durable means that the store never loses confirmed writes, so it need not restore
	// lost locks or queue positions.
	Durable bool

	// NoSemaphores means that the store supports only exclusive and shared claims.
	NoSemaphores bool

	// ReleaseLag is how long a lock can still be reported as held after its release has returned.
	// Redlock does not wait for every node. It is 0 for the other stores.
	ReleaseLag time.Duration

	// RemembersStalls means that a call can be slow, and that the store then protects renewals for
	// a minute: it keeps waiters out of the queue, and passes no dead writer.
	RemembersStalls bool
}

// Pod is the holder label of the stores in a Fixture.
const Pod = "namespace/pod-0"

const processes = 3

// Conformance tests the contract of [store.Store] for exclusive locks. The cases run in
// parallel, and each calls open.
func Conformance(t *testing.T, open func(t *testing.T, processes int) Fixture) {
	for _, c := range slices.Concat(lockCases, queueCases, keyCases) {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.run(&test{t, open(t, processes)})
		})
	}
}

// SharedConformance tests semaphores, shared locks and [store.HolderReader].
func SharedConformance(t *testing.T, open func(t *testing.T, processes int) Fixture) {
	for _, c := range slices.Concat(sharedCases, livenessCases, holderCases, modelCases()) {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.run(&test{t, open(t, processes)})
		})
	}
}

// ConformanceInVirtualTime runs each case of both suites in a synctest bubble. It is
// for stores without a server.
func ConformanceInVirtualTime(t *testing.T, open func(t *testing.T, processes int) Fixture) {
	for _, c := range slices.Concat(lockCases, queueCases, keyCases, sharedCases, livenessCases, holderCases, modelCases()) {
		t.Run(c.name, func(t *testing.T) {
			verify.InVirtualTime(t, func(t *testing.T) { c.run(&test{t, open(t, processes)}) })
		})
	}
}

// testCase checks one property of every store.
type testCase struct {
	name string
	run  func(t *test)
}

const (
	key  store.Key = "a/lock"
	note           = `a "note" with 'quotes', \, %s, a line` + "\nbreak and 🔒"

	longTTL  = time.Minute            // never expires during a test
	shortTTL = 300 * time.Millisecond // tests wait for it to expire

	// maxStall is how long a busy machine may pause a test. A waiter tolerates less, because every
	// store skips a process whose polls or keep-alives stop for a few seconds.
	maxStall = 10 * time.Second

	// patience limits polling. It is well below longTTL, so that an expiry cannot make a
	// condition true.
	patience     = 2 * maxStall
	pollInterval = 20 * time.Millisecond
)

// test provides the steps of a case. A step with an unexpected result fails the test.
type test struct {
	*testing.T
	Fixture
}

// context returns the context for one request.
func (t *test) context() context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), maxStall)
	t.Cleanup(cancel)
	return ctx
}

// renewals returns what holders announce. With none, a stall cannot keep waiters out of the queue.
func (t *test) renewals() store.Renewals {
	if t.RemembersStalls {
		return store.NoRenewals
	}
	return store.ScheduledRenewals
}

// recovery returns the patience for what a store avoids after a stall.
func (t *test) recovery() time.Duration {
	if t.RemembersStalls {
		return time.Minute + patience
	}
	return patience
}

// claim creates a claim in a process. The defaults are key, longTTL and note.
func (t *test) claim(process int, spec store.ClaimSpec) store.Claim {
	spec.Key = cmp.Or(spec.Key, key)
	spec.TTL = cmp.Or(spec.TTL, longTTL)
	spec.Note = cmp.Or(spec.Note, note)
	spec.Renewals = cmp.Or(spec.Renewals, t.renewals())
	return t.Stores[process].Claim(spec)
}

func (t *test) acquire(c store.Claim) store.AcquireResult {
	t.Helper()
	result, err := c.Acquire(t.context(), 0)
	if err != nil {
		t.Fatalf("Acquire = %v, want nil", err)
	}
	return result
}

func (t *test) wantGranted(c store.Claim) store.Fence {
	t.Helper()
	result := t.acquire(c)
	if result.Fence <= 0 || result.Fence > store.MaxFence {
		t.Fatalf("Acquire = %+v, want a grant", result)
	}
	return result.Fence
}

// awaitGrant polls until a waiter has the lock, and returns its fencing token.
func (t *test) awaitGrant(c store.Claim, minFence store.Fence) (fence store.Fence) {
	t.Helper()
	t.eventually("the grant", func() bool {
		result, _ := c.Acquire(t.context(), minFence)
		fence = result.Fence
		return fence > 0
	})
	return fence
}

func (t *test) wantRefused(c store.Claim) store.AcquireResult {
	t.Helper()
	result := t.acquire(c)
	if result.Fence != 0 {
		t.Fatalf("granted with fence %d, want a refusal", result.Fence)
	}
	return result
}

// newHolder acquires the lock with a new claim.
func (t *test) newHolder(process int) (store.Claim, store.Fence) {
	t.Helper()
	c := t.claim(process, store.ClaimSpec{})
	return c, t.wantGranted(c)
}

// newWaiter adds a new claim to the queue.
func (t *test) newWaiter(process int) store.Claim {
	t.Helper()
	c := t.claim(process, store.ClaimSpec{Waits: true})
	t.wantRefused(c)
	return c
}

// abandon lets a process's waiters die. The case must also stop polling them.
func (t *test) abandon(process int) {
	if t.Kill != nil {
		t.Kill(process)
	}
}

// wantHeld checks that a claim holds its lock.
func (t *test) wantHeld(c store.Claim) {
	t.Helper()
	t.renew(c, 0, nil)
}

func (t *test) renew(c store.Claim, ttl time.Duration, want error) {
	t.Helper()
	if err := c.Renew(t.context(), store.Renewal{TTL: ttl, Note: note, Renewals: t.renewals()}); !errors.Is(err, want) {
		t.Fatalf("Renew(%v) = %v, want %v", ttl, err, want)
	}
}

func (t *test) release(c store.Claim, minHold time.Duration, want error) store.ReleaseResult {
	t.Helper()
	r, err := c.Release(t.context(), minHold)
	if !errors.Is(err, want) {
		t.Fatalf("Release = %v, want %v", err, want)
	}
	return r
}

func (t *test) inspect(key store.Key) store.LockInfo {
	t.Helper()
	info, err := t.Stores[0].Inspect(t.context(), key)
	if err != nil {
		t.Fatalf("Inspect = %v, want nil", err)
	}
	return info
}

// wantFree checks that a lock has no holder and no waiters. Redlock reports an unknown
// state while requests to some of its nodes are in flight.
func (t *test) wantFree(key store.Key) {
	t.Helper()
	var info store.LockInfo
	isFree := func() bool {
		t.eventually("a known state of "+string(key), func() bool {
			info = t.inspect(key)
			return info.State != store.LockUnknown
		})
		return info == store.LockInfo{State: store.LockFree}
	}
	if !verify.Poll(t.ReleaseLag, min(t.ReleaseLag, pollInterval), isFree) {
		t.Fatalf("Inspect = %+v, want free and nothing else", info)
	}
}

// wantInfo checks the state, remaining TTL and holder of a lock.
func (t *test) wantInfo(info store.LockInfo, state store.LockState, ttl time.Duration) {
	t.Helper()
	if info.State != state || info.ExpiresIn > ttl || info.ExpiresIn < ttl-maxStall {
		t.Errorf("state = %q for %v, want %q for %v", info.State, info.ExpiresIn, state, ttl)
	}
	if info.Holder == nil || info.Holder.Pod != Pod || info.Holder.Note != note || time.Since(info.Holder.Since).Abs() > longTTL {
		t.Errorf("holder = %+v, want pod %q, note %q and a recent time", info.Holder, Pod, note)
	}
}

// wantTTL checks the remaining TTL of the lock.
func (t *test) wantTTL(ttl time.Duration) {
	t.Helper()
	if info := t.inspect(key); info.ExpiresIn > ttl || info.ExpiresIn < ttl-maxStall {
		t.Errorf("ExpiresIn = %v, want %v", info.ExpiresIn, ttl)
	}
}

// eventually polls until the condition is true.
func (t *test) eventually(what string, condition func() bool) {
	t.Helper()
	t.within(patience, what, condition)
}

func (t *test) within(timeout time.Duration, what string, condition func() bool) {
	t.Helper()
	if !verify.Poll(timeout, pollInterval, condition) {
		t.Fatalf("timed out waiting for %s", what)
	}
}

// awaitExpiry waits until the claim's lock has expired.
func (t *test) awaitExpiry(c store.Claim) {
	t.Helper()
	t.eventually("the lock to expire", func() bool {
		return errors.Is(c.Renew(t.context(), store.Renewal{}), store.ErrGone)
	})
}
