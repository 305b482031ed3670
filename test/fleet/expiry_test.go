package fleet

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/stores"
)

// A script can begin a step until its lock's validity ends, and the rest of the TTL is that step's
// time. With max_hold the validity ends while the store is reachable, so a release would succeed.
func TestUnboundLockPassesOnOnlyAfterItsTTL(t *testing.T) {
	const maxHold = 12 * time.Second
	const storeRounding = 50 * time.Millisecond

	stores.Run(t, nil, func(t *testing.T, kind *stores.Kind) {
		t.Parallel()
		settings := kind.Start(t).Settings()
		holder := sidecartest.Serve(t, sidecartest.Binary(t), settings...).AwaitReady()
		rival := sidecartest.Serve(t, sidecartest.Binary(t), settings...).AwaitReady()

		locks := map[string]string{"exclusive": ""}
		if kind.Semaphores {
			locks["permit"] = "&limit=2"
		}
		for key, parameters := range locks {
			t.Run(key, func(t *testing.T) {
				t.Parallel()
				held := holder.Call(http.MethodPost, fmt.Sprintf("/locks/%s?wait=25s&max_hold=%v%s", key, maxHold, parameters))
				next := rival.Call(http.MethodPost, "/locks/"+key+"?wait=1m")
				if held.Status != http.StatusCreated || next.Status != http.StatusCreated {
					t.Fatalf("the holder got %v, and the waiter %v; want two grants", held, next)
				}

				if got, want := next.ReceivedAt.Sub(held.ValidUntil()), maxHold/12-storeRounding; got < want {
					t.Errorf("the waiter got the lock %v after the holder's validity, want at least %v", got, want)
				}
			})
		}
	})
}
