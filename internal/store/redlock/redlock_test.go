package redlock_test

import (
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/storetest"
)

func TestFencesRiseWhicheverNodeIsDown(t *testing.T) {
	withNodes(t, 3, func(t *testing.T, p *process) {
		// The highest fence that a majority returns may be stored on one node only.
		c, last := p.mustAcquire(false)
		p.mustRelease(c)

		for i := range 9 {
			link := p.links[i%3]
			link.Inject(down)
			c, fence := p.mustAcquire(false)
			if fence <= last {
				t.Errorf("fence = %d, want more than %d", fence, last)
			}
			last = fence
			p.mustRelease(c)

			link.Heal()
			_, _ = p.Inspect(p.context(), key) // notices that the node is back
			time.Sleep(time.Second)
		}
	})
}

func TestVotesOfFailedAttemptDoNotCauseRefusal(t *testing.T) {
	for _, nodes := range [][]int{{0}, {1, 2}} {
		withNodes(t, 3, func(_ *testing.T, p *process) {
			for _, node := range nodes {
				p.servers[node].Put(key, "failed attempt", 10*time.Millisecond)
			}

			p.mustAcquire(false)
			time.Sleep(time.Second)
			p.wantState(0, store.LockHeld)
		})
	}
}

func TestStaleVoteOnHeadDoesNotBlockMajority(t *testing.T) {
	withNodes(t, 5, func(_ *testing.T, p *process) {
		p.servers[0].Put(key, "stale vote", time.Hour)
		p.links[4].Inject(down)
		_, _ = p.Inspect(p.context(), key) // notices that the node is down

		p.mustAcquire(false)
	})
}

func TestLateReleaseDoesNotRemoveLaterVote(t *testing.T) {
	withNodes(t, 3, func(_ *testing.T, p *process) {
		// The first attempt fails, and its release reaches node 1 late.
		p.links[0].Inject(down)
		p.links[1].Inject(roundTrip(40*time.Millisecond), "release")
		p.servers[2].Put(key, "other", 30*time.Millisecond)

		p.mustAcquire(false)
		time.Sleep(time.Second)
		p.wantState(1, store.LockHeld)
	})
}

func TestReleaseIsRetriedOnNodeThatMissedIt(t *testing.T) {
	withNodes(t, 3, func(_ *testing.T, p *process) {
		c, _ := p.mustAcquire(false)
		p.links[2].Inject(storetest.DropRequest, "release")
		p.mustRelease(c)

		time.Sleep(time.Second)
		p.links[2].Heal()
		time.Sleep(3 * time.Second)
		p.wantState(2, store.LockFree)
	})
}

func TestQueueOnHeadIsNotOvertaken(t *testing.T) {
	withNodes(t, 3, func(t *testing.T, p *process) {
		holder, _ := p.mustAcquire(false)
		newProcess(t, p.servers, 0).mustBeRefused(true)

		// The lease has expired everywhere but on the head.
		p.servers[1].Put(key, "", 0)
		p.servers[2].Put(key, "", 0)
		p.mustBeRefused(false)

		// The head offers the lock to the waiter, which has no other votes yet.
		_, _ = holder.Release(p.context(), 0)
		p.links[0].Inject(storetest.DelayResponse(50 * time.Millisecond))
		var last store.Claim
		for _, waits := range []bool{false, true} {
			c, result := p.mustBeRefused(waits)
			if result.ExpiresIn == 0 {
				t.Error("ExpiresIn = 0, want the remaining time of the offer")
			}
			last = c
			time.Sleep(time.Second)
			p.wantState(1, store.LockFree)
		}

		// When the head fails, a waiter joins the queue on the next node.
		p.servers[1].Put(key, "other", time.Hour)
		p.links[0].Inject(down)
		if result, err := last.Acquire(p.context(), 0); err != nil || result.QueueLength != 1 {
			t.Errorf("Acquire = %+v, %v; want a queue of 1", result, err)
		}
	})
}

func TestClaimThatMayHaveHadMajorityIsNotRefused(t *testing.T) {
	withNodes(t, 3, func(t *testing.T, p *process) {
		p.servers[0].Put(key, "other", time.Hour)
		p.links[2].Inject(storetest.DropResponse)
		time.AfterFunc(100*time.Millisecond, func() {
			p.servers[2].Put(key, "other", time.Hour)
			p.links[2].Heal()
		})

		c, _, err := p.acquire(false)
		wantReason(t, err, store.ReasonNoQuorum)
		_, err = c.Acquire(p.context(), 0)
		wantReason(t, err, store.ReasonNoQuorum)
	})
}

// Redis format 1 stores the claim's token without an attempt number.
func TestTokenWithoutAttemptNumberIsRenewedAndReleased(t *testing.T) {
	withNodes(t, 3, func(t *testing.T, p *process) {
		token := store.NewToken("pod")
		for _, server := range p.servers {
			server.Put(key, token.Reveal(), time.Second)
		}

		c := p.Claim(store.ClaimSpec{Key: key, Token: token, TTL: ttl})
		p.mustRenew(c)
		info, err := p.Inspect(p.context(), key)
		if err != nil || info.Token != token || info.ExpiresIn != ttl {
			t.Errorf("Inspect = %+v, %v; want the same token for %v", info, err, ttl)
		}
		p.mustRelease(c)
	})
}

func TestNothingIsGrantedWithoutMajority(t *testing.T) {
	for reason, failure := range map[store.Reason]*store.Error{
		store.ReasonNoQuorum:   storetest.ErrDown,
		store.ReasonRecovering: {Reason: store.ReasonRecovering, Certain: true},
	} {
		withNodes(t, 3, func(t *testing.T, p *process) {
			p.links[0].Inject(storetest.Fail(failure), "acquire")
			p.links[2].Inject(storetest.Fail(failure), "acquire")

			for _, waits := range []bool{false, true, false} {
				_, _, err := p.acquire(waits)
				wantReason(t, err, reason)
				if !store.IsCertain(err) {
					t.Errorf("IsCertain(%v) = false, want true", err)
				}
			}

			time.Sleep(time.Second)
			p.wantState(1, store.LockFree)
		})
	}
}

func FuzzForeignValueIsRespected(f *testing.F) {
	for _, value := range []string{"ls1/ops/maintenance.", "ls1/a/b.w", "ls1/a.b/c", "ls1//.1", "ls1/a/b.1.w2", "."} {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		if value == "" {
			t.Skip("an empty value deletes the key")
		}
		withNodes(t, 3, func(t *testing.T, p *process) {
			for _, server := range p.servers {
				server.Put(key, value, time.Minute)
			}

			_, result := p.mustBeRefused(false)
			if _, err := p.Break(p.context(), key, result.Token); err != nil {
				t.Errorf("Break = %v, want nil", err)
			}
		})
	})
}
