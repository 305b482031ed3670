package redlock_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
)

// A queue entry does not expire with its claim's TTL.
func TestQueueEntryIsReleasedAfterALongOutageOfItsNode(t *testing.T) {
	withNodes(t, 3, func(t *testing.T, p *process) {
		p.mustAcquire(false)
		waiter := p.Claim(store.ClaimSpec{Key: key, TTL: time.Second, Waits: true})
		if result, err := waiter.Acquire(p.context(), 0); err != nil || result.QueueLength != 1 {
			t.Fatalf("Acquire = %+v, %v; want a queue entry", result, err)
		}

		p.links[0].Inject(down)
		_, _ = waiter.Release(p.context(), 0)
		time.Sleep(30 * time.Second)
		p.links[0].Heal()
		time.Sleep(2 * time.Second)

		if info, err := p.servers[0].Store("").Inspect(t.Context(), key); err != nil || info.QueueLength != 0 {
			t.Errorf("QueueLength = %d, %v; want 0", info.QueueLength, err)
		}
	})
}

// releaseWithMinHold leaves a minimum hold on all nodes.
func (p *process) releaseWithMinHold() {
	p.t.Helper()
	c, _ := p.mustAcquire(false)
	if _, err := c.Release(p.context(), time.Hour); err != nil {
		p.t.Fatalf("Release = %v, want nil", err)
	}
	synctest.Wait()
}

// A waiter that is told of a minimum hold skips its run.
func TestMinHoldThatOnlyTheHeadStoresIsNotReported(t *testing.T) {
	withNodes(t, 3, func(t *testing.T, p *process) {
		p.releaseWithMinHold()
		info, _ := p.Inspect(p.context(), key)

		p.links[0].Inject(down)
		p.mustRelease(p.Claim(store.ClaimSpec{Key: key, Token: info.Token})) // as break does
		time.Sleep(time.Minute)
		p.links[0].Heal()
		_, _ = p.Inspect(p.context(), key) // notices that the node is back
		time.Sleep(time.Minute)
		p.wantState(0, store.LockMinHold)

		waiter := p.Claim(store.ClaimSpec{Key: key, TTL: ttl, Waits: true})
		for start := time.Now(); time.Since(start) < 3*time.Second; {
			result, err := waiter.Acquire(p.context(), 0)
			if err != nil || result.State == store.LockMinHold {
				t.Fatalf("Acquire = %+v, %v; want no minimum hold", result, err)
			}
			if result.Fence > 0 {
				return
			}
			time.Sleep(result.ExpiresIn)
		}
		t.Error("the waiter was not granted the lock within 3s")
	})
}

func TestMinHoldIsReportedWhileAnyNodeIsDown(t *testing.T) {
	for node := range 3 {
		withNodes(t, 3, func(t *testing.T, p *process) {
			p.releaseWithMinHold()
			p.links[node].Inject(down)

			for _, waits := range []bool{false, true} {
				if _, result := p.mustBeRefused(waits); result.State != store.LockMinHold {
					t.Errorf("without node %d, waits = %v: state = %q, want a minimum hold", node, waits, result.State)
				}
			}
		})
	}
}
