package storetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// holderCases cover [store.HolderReader] and breaking one of several holders.
var holderCases = []testCase{
	{"every view has the process of a holder", func(t *test) {
		const pid = 4711
		for _, limit := range []store.Limit{store.Exclusive, store.Shared} {
			holder := t.claim(0, store.ClaimSpec{Limit: limit, PID: pid})
			t.wantGranted(holder)

			info, err := t.Stores[1].Inspect(t.context(), key)
			refusal := t.acquire(t.claim(1, store.ClaimSpec{}))
			got := []int{info.Token.PID(), refusal.Token.PID(), t.wantHolders(holder)[0].Token.PID()}
			if err != nil || !slices.Equal(got, []int{pid, pid, pid}) {
				t.Errorf("PIDs of Inspect, Acquire and Holders = %v, %v; want %d", got, err, pid)
			}
			t.release(holder, 0, nil)
			t.wantFree(key)
		}
	}},
	{"holders are described in the order of their fences", func(t *test) {
		for _, limits := range [][]store.Limit{{store.Exclusive}, {store.Shared, store.Shared, store.Shared}} {
			t.wantHolders()

			var claims []store.Claim
			var fences []store.Fence
			for i, limit := range limits {
				claims = append(claims, t.claim(i, store.ClaimSpec{Limit: limit}))
				fences = append(fences, t.wantGranted(claims[i]))
			}

			for i, g := range t.wantHolders(claims...) {
				t.wantInfo(store.LockInfo{State: g.State, Holder: g.Holder, ExpiresIn: g.ExpiresIn}, store.LockHeld, longTTL)
				if g.Fence != fences[i] || g.Limit != limits[i] {
					t.Errorf("holder %d has fence %d and limit %d, want %d and %d", i, g.Fence, g.Limit, fences[i], limits[i])
				}
				t.release(claims[i], 0, nil)
			}
		}
		t.wantFree(key)
	}},
	{"a holder is shown with the fence that it receives, or with none", func(t *test) {
		for _, limit := range []store.Limit{store.Exclusive, store.Shared} {
			holder, previous := t.newHolder(0)
			next := t.claim(1, store.ClaimSpec{Waits: true, Limit: limit})
			t.wantRefused(next)
			t.release(holder, 0, nil)

			shown := t.holders()
			fence := t.awaitGrant(next, previous+fencesPerDay)
			for _, g := range shown {
				if g.Token == next.Token() && g.Fence != 0 && g.Fence != fence {
					t.Errorf("limit %d: shown fence = %d, want 0 or %d", limit.Capacity(), g.Fence, fence)
				}
			}
			t.eventually("the fence to be shown", func() bool { return t.wantHolders(next)[0].Fence == fence })
			t.release(next, 0, nil)
		}
	}},
	{"a foreign value is a holder without a description, or a conflict", func(t *test) {
		t.Put(key, foreignValue, longTTL)
		if g := t.wantStates(store.LockHeld)[0]; g.Holder != nil || g.Fence != 0 {
			t.Errorf("holder = %+v, want no description and no fence", g)
		}

		t.Put(key, foreignValue, 0)
		if _, err := t.Stores[2].Holders(t.context(), key); !errors.Is(err, store.ErrKeyConflict) {
			t.Errorf("Holders = %v, want ErrKeyConflict", err)
		}
	}},
	{"a minimum hold can be ended with its token", func(t *test) {
		for range 2 { // the second tombstone may equal the first
			t.release(t.hold(0, store.Exclusive), longTTL, nil)
			g := t.wantStates(store.LockMinHold)[0]
			t.release(t.claim(1, store.ClaimSpec{Token: g.Token}), 0, nil)
			t.wantFree(key)
		}
	}},
	{"the token of a minimum hold does not end that of another holder", func(t *test) {
		leaveMinHold := func(holder string) {
			c := t.claim(0, store.ClaimSpec{Holder: holder})
			t.wantGranted(c)
			t.release(c, longTTL, nil)
		}
		leaveMinHold("run-1")
		first := t.wantStates(store.LockMinHold)[0].Token
		t.release(t.claim(1, store.ClaimSpec{Token: first}), 0, nil)
		leaveMinHold("run-10")

		if _, err := t.claim(1, store.ClaimSpec{Token: first}).Release(t.context(), 0); !store.IsLoss(err) {
			t.Errorf("Release with the first token = %v, want a loss", err)
		}
		t.wantStates(store.LockMinHold)
	}},
	{"readers are broken and freed one by one", func(t *test) {
		readers := []store.Claim{t.hold(0, store.Shared), t.hold(0, store.Shared), t.hold(0, store.Shared)}
		for _, c := range []store.Claim{readers[0], readers[2], readers[2]} {
			t.breakGrant(c)
			t.renew(c, longTTL, store.ErrBroken)
		}
		t.wantHeld(readers[1])
		grants := t.wantStates(store.LockBroken, store.LockHeld, store.LockBroken)
		t.wantInfo(t.inspect(key), store.LockHeld, longTTL)

		t.release(t.claim(1, store.ClaimSpec{Token: grants[2].Token}), 0, nil)
		t.wantStates(store.LockBroken, store.LockHeld)
		t.release(readers[1], 0, nil)
		t.wantInfo(t.wantRefused(t.claim(2, store.ClaimSpec{})).LockInfo, store.LockBroken, longTTL)

		t.release(t.claim(1, store.ClaimSpec{Token: grants[0].Token}), 0, nil)
		t.wantFree(key)
	}},
	{"a watcher that reads only when notified sees every change", func(t *test) {
		var notified atomic.Bool
		t.background(func(ctx context.Context) {
			t.Stores[2].Watch(ctx, key, func() { notified.Store(true) })
		})

		got := "nothing"
		wantSeen := func(want string) {
			t.Helper()
			seen := verify.Poll(patience, pollInterval, func() bool {
				if notified.Swap(false) {
					got = ""
					for _, g := range t.holders() {
						got += fmt.Sprint(g.State, " ", g.Holder.Note)
					}
				}
				return got == want
			})
			if !seen {
				t.Fatalf("the watcher saw %q, want %q", got, want)
			}
		}

		wantSeen("")
		for _, limit := range []store.Limit{store.Exclusive, store.Shared} {
			c := t.claim(0, store.ClaimSpec{Limit: limit, Note: "first"})
			t.wantGranted(c)
			wantSeen("held first")
			t.renew(c, longTTL, nil)
			wantSeen("held " + note)

			next := t.claim(1, store.ClaimSpec{Waits: true, Note: "second"})
			t.wantRefused(next)
			t.release(c, 0, nil)
			t.wantGranted(next)
			wantSeen("held second")
			t.release(next, 0, nil)
			wantSeen("")
		}

		c := t.hold(0, store.Shared)
		wantSeen("held " + note)
		t.breakGrant(c)
		wantSeen("broken " + note)
	}},
}

func (t *test) holders() []store.Grant {
	t.Helper()
	grants, err := t.Stores[2].Holders(t.context(), key)
	if err != nil {
		t.Fatalf("Holders = %v, want nil", err)
	}
	return grants
}

// wantHolders waits until exactly these claims hold the lock, and returns their grants.
func (t *test) wantHolders(claims ...store.Claim) []store.Grant {
	t.Helper()

	var grants []store.Grant
	missing := func(c store.Claim) bool {
		return !slices.ContainsFunc(grants, func(g store.Grant) bool { return g.Token == c.Token() })
	}
	matches := verify.Poll(patience, pollInterval, func() bool {
		grants = slices.DeleteFunc(t.holders(), func(g store.Grant) bool { return g.State != store.LockHeld })
		return len(grants) == len(claims) && !slices.ContainsFunc(claims, missing)
	})
	if !matches {
		t.Fatalf("Holders = %+v, want the grants of %d given claims", grants, len(claims))
	}
	return grants
}

// wantStates waits until the lock's grants have these states, and returns them.
func (t *test) wantStates(states ...store.LockState) []store.Grant {
	t.Helper()

	var grants []store.Grant
	matches := verify.Poll(patience, pollInterval, func() bool {
		grants = t.holders()
		return slices.EqualFunc(grants, states, func(g store.Grant, state store.LockState) bool { return g.State == state })
	})
	if !matches {
		t.Fatalf("Holders = %+v, want the states %q", grants, states)
	}
	return grants
}
