package record_test

import (
	"context"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/recordtest"
	"github.com/locksidecar/locksidecar/internal/testutil/storetest"
)

func TestConformance(t *testing.T) { testConformance(t, 0) }

// On a busy machine, the suite can meet a slow commit of a real server, which a process remembers.
func TestConformanceAfterASlowWrite(t *testing.T) { testConformance(t, 9*time.Second) }

func testConformance(t *testing.T, firstWrite time.Duration) {
	for _, kind := range kinds {
		t.Run(kind.name, func(t *testing.T) {
			storetest.ConformanceInVirtualTime(t, func(t *testing.T, processes int) storetest.Fixture {
				w := newWorld(t, kind)
				var stores []store.Store
				for range processes {
					p := w.newProcess()
					if firstWrite > 0 {
						w.writeSlowly(p, firstWrite)
					}
					stores = append(stores, p)
				}

				fixture := recordtest.Fixture(t, w.backend, stores)
				fixture.RemembersStalls = firstWrite > 0 // virtual time has no other stall
				return fixture
			})
		})
	}
}

// writeSlowly acquires and releases another key, with a release that takes the given virtual time.
func (w *world) writeSlowly(p process, took time.Duration) {
	c, _ := w.hold(p, store.ClaimSpec{Key: "another/lock"})
	p.link.setInterceptor(func(_ context.Context, method string, send func() error) error {
		if method == "Swap" {
			time.Sleep(took)
		}
		return send()
	})
	w.release(c, 0)
	p.link.setInterceptor(nil)
}
