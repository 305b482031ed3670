package etcd

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestCallersShareOnlyReadThatStartsAfterThem(t *testing.T) {
	verify.InVirtualTime(t, func(t *testing.T) {
		var c coalescer[string, int]
		reads := 0
		proceed := make(chan struct{})
		read := func(context.Context) (int, error) {
			reads++
			<-proceed
			return reads, nil
		}

		got := make([]int, 4)
		for i := range got {
			go func() { got[i], _ = c.do(t.Context(), "a", read) }()
			synctest.Wait()
		}
		close(proceed)
		synctest.Wait()

		if want := []int{1, 2, 2, 2}; !slices.Equal(got, want) {
			t.Errorf("the callers got the reads %v, want %v", got, want)
		}
		if len(c.next) != 0 {
			t.Errorf("keys after the last read = %d, want 0", len(c.next))
		}
	})
}

func TestLateArrivalIsRetriedAndDelaysNoOtherKey(t *testing.T) {
	verify.InVirtualTime(t, func(t *testing.T) {
		a := arrivals{byDir: make(map[string]*arrivalSlots)}
		ctx := withTimeout(t, time.Second)

		var leaves []func()
		for range maxConcurrentArrivals {
			leaves = append(leaves, must[func()](t)(a.enter(ctx, "busy/")))
		}
		if _, err := a.enter(ctx, "busy/"); err == nil || store.IsCertain(err) {
			t.Errorf("enter behind a full backlog = %v, want an unknown outcome", err)
		}
		leaves = append(leaves, must[func()](t)(a.enter(ctx, "other/")))

		for _, leave := range leaves {
			leave()
		}
		if len(a.byDir) != 0 {
			t.Errorf("keys after the last arrival = %d, want 0", len(a.byDir))
		}
	})
}
