package redlock_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/memory"
	"github.com/locksidecar/locksidecar/internal/store/redlock"
	"github.com/locksidecar/locksidecar/internal/testutil/storetest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

const (
	key store.Key = "key"
	ttl           = time.Minute
)

var down = storetest.Fail(storetest.ErrDown)

// process is a Redlock store with its own link to each server.
type process struct {
	*redlock.Store
	t       *testing.T
	servers []*memory.Server
	links   []*storetest.Link
}

// withNodes runs a test in virtual time, on servers whose clocks are a minute apart.
func withNodes(t *testing.T, nodes int, test func(t *testing.T, p *process)) {
	verify.InVirtualTime(t, func(t *testing.T) {
		var servers []*memory.Server
		for i := range nodes {
			wall := func() time.Time { return time.Now().Add(time.Duration(i) * time.Minute) }
			servers = append(servers, memory.NewServer(now, wall))
		}
		test(t, newProcess(t, servers, 0))
	})
}

func newProcess(t *testing.T, servers []*memory.Server, nodeTimeout time.Duration) *process {
	p := &process{t: t, servers: servers}
	config := redlock.Config{Holder: "pod", NodeTimeout: nodeTimeout}
	for _, server := range servers {
		link := storetest.NewLink(server.Store("pod"))
		p.links = append(p.links, link)
		config.Nodes = append(config.Nodes, link)
	}

	p.Store = redlock.New(config)
	t.Cleanup(func() {
		p.Close()
		time.Sleep(time.Minute) // dropped requests must time out before the bubble ends
	})
	return p
}

// roundTrip delays a request and its response by half of d each.
func roundTrip(d time.Duration) storetest.Fault {
	return func(ctx context.Context, execute func()) error {
		time.Sleep(d / 2)
		execute()
		select {
		case <-time.After(d / 2):
			return nil
		case <-ctx.Done():
			return &store.Error{Reason: store.ReasonTimeout}
		}
	}
}

// context returns a context with the default timeout of a request.
func (p *process) context() context.Context {
	ctx, cancel := context.WithTimeout(p.t.Context(), store.RequestTimeout(ttl))
	p.t.Cleanup(cancel)
	return ctx
}

// acquire creates a claim and calls Acquire once.
func (p *process) acquire(waits bool) (store.Claim, store.AcquireResult, error) {
	c := p.Claim(store.ClaimSpec{Key: key, TTL: ttl, Waits: waits})
	result, err := c.Acquire(p.context(), 0)
	return c, result, err
}

func (p *process) mustAcquire(waits bool) (store.Claim, store.Fence) {
	p.t.Helper()
	c, result, err := p.acquire(waits)
	if err != nil || result.Fence == 0 {
		p.t.Fatalf("Acquire = %+v, %v; want a grant", result, err)
	}
	synctest.Wait()
	return c, result.Fence
}

func (p *process) mustBeRefused(waits bool) (store.Claim, store.AcquireResult) {
	p.t.Helper()
	c, result, err := p.acquire(waits)
	if err != nil || result.Fence != 0 {
		p.t.Fatalf("Acquire = %+v, %v; want a refusal", result, err)
	}
	return c, result
}

func (p *process) mustRenew(c store.Claim) {
	p.t.Helper()
	if err := c.Renew(p.context(), store.Renewal{TTL: ttl}); err != nil {
		p.t.Fatalf("Renew = %v, want nil", err)
	}
}

func (p *process) mustRelease(c store.Claim) {
	p.t.Helper()
	if _, err := c.Release(p.context(), 0); err != nil {
		p.t.Fatalf("Release = %v, want nil", err)
	}
	synctest.Wait()
}

// wantState checks the state of the key on one server.
func (p *process) wantState(node int, want store.LockState) {
	p.t.Helper()
	info, err := p.servers[node].Store("").Inspect(p.t.Context(), key)
	if err != nil || info.State != want {
		p.t.Errorf("state on node %d = %q, %v; want %q", node, info.State, err, want)
	}
}

func wantReason(t *testing.T, err error, want store.Reason) {
	t.Helper()
	if failure, ok := errors.AsType[*store.Error](err); !ok || failure.Reason != want {
		t.Errorf("error = %v, want reason %q", err, want)
	}
}

// wantWithin checks how much virtual time an operation takes.
func wantWithin(t *testing.T, limit time.Duration, operation func()) {
	t.Helper()
	start := time.Now()
	operation()
	if got := time.Since(start); got > limit {
		t.Errorf("operation took %v, want at most %v", got, limit)
	}
}
