package redlock_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/memory"
	"github.com/locksidecar/locksidecar/internal/store/redlock"
	"github.com/locksidecar/locksidecar/internal/testutil/storetest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestMinorityCannotRenewBreakOrRelease(t *testing.T) {
	withNodes(t, 3, func(t *testing.T, p *process) {
		c, _ := p.mustAcquire(false)
		p.links[1].Inject(down)
		p.links[2].Inject(down)

		wantReason(t, c.Renew(p.context(), store.Renewal{TTL: ttl}), store.ReasonNoQuorum)
		_, err := p.Break(p.context(), key, c.Token())
		wantReason(t, err, store.ReasonNoQuorum)
		_, err = c.Release(p.context(), 0)
		wantReason(t, err, store.ReasonNoQuorum)
	})
}

func TestSplitVotesAreNotReportedAsHeld(t *testing.T) {
	withNodes(t, 3, func(t *testing.T, p *process) {
		p.servers[0].Put(key, "one", time.Hour)
		p.servers[1].Put(key, "another", time.Hour)

		if info, err := p.Inspect(p.context(), key); err != nil || info.State != store.LockUnknown {
			t.Errorf("state = %q, %v; want unknown", info.State, err)
		}
		wantWithin(t, time.Second, func() {
			_, _, err := p.acquire(false)
			wantReason(t, err, store.ReasonNoQuorum)
		})
		synctest.Wait()
		p.wantState(2, store.LockFree)
	})
}

func TestVoteThatArrivesAfterReleaseIsRemoved(t *testing.T) {
	withNodes(t, 3, func(_ *testing.T, p *process) {
		p.links[2].InjectOnce("acquire", storetest.ExecuteLate)
		p.links[1].Inject(down)
		p.links[0].Inject(down)
		c, _, _ := p.acquire(false)
		_, _ = c.Release(p.context(), 0)

		time.Sleep(time.Second)
		p.wantState(2, store.LockHeld)
		time.Sleep(store.MaxRequestTimeout)
		p.wantState(2, store.LockFree)
	})
}

func TestMinimumHoldEndsOnTimeOnLateNode(t *testing.T) {
	withNodes(t, 3, func(t *testing.T, p *process) {
		c, _ := p.mustAcquire(false)
		p.links[2].Inject(down)
		time.AfterFunc(5*time.Second, p.links[2].Heal)
		if _, err := c.Release(p.context(), 10*time.Second); err != nil {
			t.Fatalf("Release = %v, want nil", err)
		}

		time.Sleep(9 * time.Second)
		p.wantState(2, store.LockMinHold)
		time.Sleep(time.Second)
		p.wantState(2, store.LockFree)
	})
}

func TestNodeWithClockYearsAheadDoesNotSetFence(t *testing.T) {
	withNodes(t, 2, func(t *testing.T, p *process) {
		ahead := memory.NewServer(now, func() time.Time { return time.Now().AddDate(10, 0, 0) })
		p = newProcess(t, append(p.servers, ahead), 0)
		p.servers[1].Put(key, "previous holder", 10*time.Millisecond)

		limit := store.Fence(time.Now().Add(time.Hour).UnixMicro())
		if _, fence := p.mustAcquire(false); fence > limit {
			t.Errorf("fence = %d, want at most %d", fence, limit)
		}
	})
}

func TestHeadWithClockYearsAheadDoesNotSetFenceOfWaiter(t *testing.T) {
	withNodes(t, 2, func(t *testing.T, p *process) {
		ahead := memory.NewServer(now, func() time.Time { return time.Now().AddDate(10, 0, 0) })
		p = newProcess(t, slices.Insert(p.servers, 0, ahead), 0)

		limit := store.Fence(time.Now().Add(time.Hour).UnixMicro())
		if _, fence := p.mustAcquire(true); fence > limit {
			t.Errorf("fence = %d, want at most %d", fence, limit)
		}
	})
}

// stalledScan is a node whose Scan never completes.
type stalledScan struct{ store.Store }

func (stalledScan) Scan(ctx context.Context, _ string) (store.KeyPage, error) {
	<-ctx.Done()
	return store.KeyPage{}, ctx.Err()
}

func TestScanNeedsOnlyMajority(t *testing.T) {
	withNodes(t, 3, func(t *testing.T, p *process) {
		p.mustAcquire(false)
		s := redlock.New(redlock.Config{Nodes: []store.Store{stalledScan{p.links[0]}, p.links[1], p.links[2]}})

		wantWithin(t, 0, func() {
			if page, err := s.Scan(p.context(), ""); err != nil || page.Next != "" || !slices.Contains(page.Keys, key) {
				t.Errorf("Scan = %+v, %v; want a last page with %q", page, err, key)
			}
		})
	})
}

func TestUnreachableNodeDoesNotReplaceTheAdviceForTheMajority(t *testing.T) {
	expired := storetest.Fail(&store.Error{Reason: store.ReasonUnavailable, Certain: true, Err: store.Advice("renew the certificate")})

	for _, reason := range []store.Reason{store.ReasonRecovering, store.ReasonAuthFailed, store.ReasonNoQuorum} {
		t.Run(string(reason), func(t *testing.T) {
			withNodes(t, 3, func(t *testing.T, p *process) {
				allExpired := reason == store.ReasonNoQuorum
				others := expired
				if !allExpired {
					others = func(context.Context, func()) error {
						time.Sleep(time.Millisecond) // virtual time: the first node responds first
						return &store.Error{Reason: reason, Certain: true}
					}
				}
				p.links[0].Inject(expired)
				p.links[1].Inject(others)
				p.links[2].Inject(others)

				_, _, err := p.acquire(false)
				wantReason(t, err, reason)
				verify.Equal(t, "the error has the node's advice", store.HasAdvice(err), allExpired)
				verify.Contains(t, "the logged cause", err.Error(), "renew the certificate")
			})
		})
	}
}
