package fleet

import (
	"fmt"
	"net/http"
	"slices"
	"sync"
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

// The PATCH fails, so it does not replace the validity on which the holder relies.
func TestPassedMaxHoldKeepsTheKeyForTheEarlierValidity(t *testing.T) {
	stores.Run(t, nil, func(t *testing.T, kind *stores.Kind) {
		t.Parallel()
		settings := kind.Start(t).Settings()
		rival := sidecartest.Serve(t, sidecartest.Binary(t), settings...).AwaitReady()

		cases := map[string]struct {
			parameters string
			restart    bool
		}{
			"exclusive": {},
			"heartbeat": {parameters: "&renew=false"},
			"shared":    {parameters: "&shared=true"},
			"restart":   {restart: true},
		}

		// The cases only wait, so -parallel need not limit them.
		var running sync.WaitGroup
		for key, c := range cases {
			running.Go(func() {
				t.Run(key, func(t *testing.T) {
					withState := append(slices.Clone(settings), "STATE_DIR="+t.TempDir())
					holder := sidecartest.Serve(t, sidecartest.Binary(t), withState...).AwaitReady()
					held := holder.Call(http.MethodPost, "/locks/"+key+"?wait=25s&ttl=20s"+c.parameters)
					patched := holder.Call(http.MethodPatch, "/locks/"+key+"?max_hold=1ms")
					if held.Status != http.StatusCreated || patched.Status != http.StatusGone || patched.Cause != "max_hold" {
						t.Fatalf("the POST got %v, and the PATCH %v; want a grant, and 410 with the cause max_hold", held, patched)
					}

					if c.restart {
						holder.Kill()
						restarted := sidecartest.Serve(t, sidecartest.Binary(t), withState...).AwaitReady()
						if got := restarted.Call(http.MethodGet, "/locks/"+key); got.Cause != "max_hold" {
							t.Errorf("a GET after the restart got %v, want the cause max_hold", got)
						}
					}

					next := rival.Call(http.MethodPost, "/locks/"+key+"?wait=1m")
					if next.Status != http.StatusCreated {
						t.Fatalf("the waiter got %v, want a grant", next)
					}
					if early := held.ValidUntil().Sub(next.ReceivedAt); early > 0 {
						t.Errorf("the waiter got the lock %v before the end of the holder's validity", early)
					}
				})
			})
		}
		running.Wait()
	})
}
