package memory

import (
	"fmt"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/storetest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func newServer() *Server {
	return NewServer(func() clock.Instant { return clock.Instant(time.Now().UnixNano()) }, time.Now)
}

func TestConformance(t *testing.T) {
	storetest.ConformanceInVirtualTime(t, func(_ *testing.T, processes int) storetest.Fixture {
		server := newServer()
		fixture := storetest.Fixture{Put: server.Put, Wipe: server.Wipe}
		for range processes {
			fixture.Stores = append(fixture.Stores, server.Store(storetest.Pod))
		}
		return fixture
	})
}

func TestUnusedKeysAreDeleted(t *testing.T) {
	verify.InVirtualTime(t, func(t *testing.T) {
		server := newServer()
		backend := server.Store("")
		for i := range 100_000 {
			c := backend.Claim(store.ClaimSpec{Key: store.Key(fmt.Sprint(i)), TTL: time.Second})
			if _, err := c.Acquire(t.Context(), 0); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second) // 300 keys are within the retention
			if n := len(server.locks); n > 1000 {
				t.Fatalf("stored keys = %d, want at most 1000", n)
			}
		}
	})
}
