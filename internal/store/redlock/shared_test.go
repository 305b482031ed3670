package redlock_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/memory"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func (p *process) newReader() store.Claim {
	return p.Claim(store.ClaimSpec{Key: key, TTL: ttl, Limit: store.Shared})
}

func (p *process) mustRead() store.Claim {
	p.t.Helper()
	c := p.newReader()
	if result, err := c.Acquire(p.context(), 0); result.Fence == 0 {
		p.t.Fatalf("Acquire = %+v, %v; want a grant", result, err)
	}
	synctest.Wait()
	return c
}

func TestSemaphoreIsRefusedWithoutARequest(t *testing.T) {
	withNodes(t, 3, func(t *testing.T, p *process) {
		_, err := p.Claim(store.ClaimSpec{Key: key, TTL: ttl, Limit: 2}).Acquire(p.context(), 0)
		if sent := p.links[0].Count(""); !errors.Is(err, store.ErrLimitUnsupported) || sent != 0 {
			t.Errorf("Acquire = %v after %d requests, want ErrLimitUnsupported and 0", err, sent)
		}
	})
}

func TestReadersSurviveEmptyRestartsOfAllNodes(t *testing.T) {
	withNodes(t, 3, func(t *testing.T, p *process) {
		readers := []store.Claim{p.newReader(), p.newReader()}
		for _, c := range readers {
			if result, err := c.Acquire(p.context(), 0); result.Fence == 0 {
				t.Fatalf("Acquire = %+v, %v; want a grant", result, err)
			}
		}

		for _, server := range p.servers {
			time.Sleep(time.Second)
			server.Wipe()
			for _, c := range readers {
				p.mustRenew(c)
			}
		}
		time.Sleep(time.Second)
		if _, result := p.mustBeRefused(false); result.HolderCount != len(readers) {
			t.Errorf("HolderCount = %d, want %d", result.HolderCount, len(readers))
		}
	})
}

// Random delays make the nodes see the readers in different orders.
func TestConcurrentReadersGetUniqueRisingFences(t *testing.T) {
	const processes, readers, turns = 4, 8, 20
	for name, skew := range map[string]time.Duration{"equal clocks": 0, "skewed clocks": time.Minute} {
		t.Run(name, func(t *testing.T) {
			verify.InVirtualTime(t, func(t *testing.T) {
				var servers []*memory.Server
				for i := range 3 {
					servers = append(servers, memory.NewServer(now, func() time.Time { return time.Now().Add(time.Duration(i) * skew) }))
				}

				fences := fenceLog{seen: make(map[store.Fence]bool)}
				var all sync.WaitGroup
				for i := range processes {
					p := newProcess(t, servers, 0)
					p.injectJitter(uint64(i), 4*time.Millisecond)
					for range readers {
						all.Go(func() {
							for range turns {
								fences.read(p)
							}
						})
					}
				}
				all.Wait()

				if lead := time.Until(time.UnixMicro(int64(fences.highest))) - 2*skew; lead > 2*time.Second {
					t.Errorf("the fences are %v ahead of the fastest clock, want at most 2s", lead)
				}
			})
		})
	}
}

// injectJitter gives each request a random round-trip time.
func (p *process) injectJitter(seed uint64, limit time.Duration) {
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(seed, 0))
	for _, link := range p.links {
		link.Inject(func(ctx context.Context, execute func()) error {
			mu.Lock()
			delay := time.Duration(random.Int64N(int64(limit)))
			mu.Unlock()
			return roundTrip(delay)(ctx, execute)
		})
	}
}

// fenceLog has the fencing tokens of all grants so far.
type fenceLog struct {
	mu      sync.Mutex
	seen    map[store.Fence]bool
	highest store.Fence
}

// read acquires and releases a shared lock, and checks its fencing token.
func (l *fenceLog) read(p *process) {
	l.mu.Lock()
	before := l.highest
	l.mu.Unlock()

	c := p.newReader()
	result, err := c.Acquire(p.context(), 0)

	l.mu.Lock()
	if result.Fence <= before || l.seen[result.Fence] {
		p.t.Errorf("fence = %d, %v; want a new one above %d", result.Fence, err, before)
	}
	l.seen[result.Fence] = true
	l.highest = max(l.highest, result.Fence)
	l.mu.Unlock()

	_, _ = c.Release(p.context(), 0)
}

// A sidecar repeats Acquire if the grant expired before it could be used.
func TestExpiredReaderGetsANewFence(t *testing.T) {
	withNodes(t, 3, func(t *testing.T, p *process) {
		reader := p.newReader()
		if result, err := reader.Acquire(p.context(), 0); result.Fence == 0 {
			t.Fatalf("Acquire = %+v, %v; want a grant", result, err)
		}

		time.Sleep(2 * ttl)
		writer, written := p.mustAcquire(false)
		p.mustRelease(writer)

		if result, err := reader.Acquire(p.context(), 0); result.Fence <= written {
			t.Errorf("fence = %d, %v; want one above the writer's %d", result.Fence, err, written)
		}
	})
}

// Between two rounds, the nodes can have different fences for one reader.
func TestHoldersOmitFenceOfReaderUntilMajorityAgrees(t *testing.T) {
	withNodes(t, 3, func(t *testing.T, p *process) {
		spec := store.ClaimSpec{Key: key, TTL: ttl, Limit: store.Shared, Token: store.NewToken("pod")}
		for _, server := range p.servers {
			_, _ = server.Store("pod").Claim(spec).Acquire(p.context(), 0)
		}
		if grants, err := p.Holders(p.context(), key); err != nil || len(grants) != 1 || grants[0].Fence != 0 {
			t.Errorf("Holders = %+v, %v; want one grant without a fence", grants, err)
		}
	})
}

// Each node issues the fences of the readers whose head it is.
func TestReaderIsNotStarvedByReadersWithOtherHeads(t *testing.T) {
	verify.InVirtualTime(t, func(t *testing.T) {
		servers := []*memory.Server{memory.NewServer(now, time.Now), memory.NewServer(now, time.Now), memory.NewServer(now, time.Now)}
		p := newProcess(t, servers, 0)
		for _, link := range p.links {
			link.Inject(roundTrip(50 * time.Millisecond))
		}

		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var rivalGrants atomic.Int32
		go func() {
			for ctx.Err() == nil {
				for _, server := range servers {
					c := server.Store("rival").Claim(store.ClaimSpec{Key: key, TTL: ttl, Limit: store.Shared})
					if result, _ := c.Acquire(ctx, 0); result.Fence > 0 {
						rivalGrants.Add(1)
					}
					_, _ = c.Release(ctx, 0)
				}
				time.Sleep(5 * time.Millisecond)
			}
		}()
		p.mustRead()
		verify.AtLeast(t, "grants to other readers meanwhile", int(rivalGrants.Load()), 30)
	})
}

func TestHoldersAreUnknownIfAFailedNodeDecides(t *testing.T) {
	withNodes(t, 3, func(t *testing.T, p *process) {
		p.mustAcquire(false)
		time.Sleep(time.Second)
		p.servers[1].Wipe()
		p.links[2].Inject(down)

		_, err := p.Holders(p.context(), key)
		wantReason(t, err, store.ReasonNoQuorum)

		p.servers[0].Wipe()
		if grants, err := p.Holders(p.context(), key); len(grants) != 0 || err != nil {
			t.Errorf("Holders with a free majority = %v, %v; want none", grants, err)
		}
	})
}
