package cli

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/cli/transport"
)

// A loopback address may be a forwarded port, with any clock behind it.
func TestValidityAfterAWait(t *testing.T) {
	const validFor = time.Hour
	tests := map[string]struct {
		age       time.Duration // of the grant when it arrives
		getStatus int
	}{
		"fresh grant": {0, http.StatusOK},
		"old grant":   {20 * time.Minute, http.StatusOK},
		"lost grant":  {0, http.StatusGone},
	}
	for name, test := range tests {
		for _, ahead := range []time.Duration{0, -30 * time.Second, 100 * time.Hour} {
			grantAt := func(at clock.Instant) string {
				until := at.Add(ahead + validFor).Milliseconds()
				return fmt.Sprintf(`{"valid_for_ms":%d,"valid_until_boottime_ms":%d}`, validFor.Milliseconds(), until)
			}
			written := make(chan clock.Instant, 1)
			c := startServer(t, func(w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodGet {
					w.WriteHeader(test.getStatus)
					fmt.Fprint(w, grantAt(clock.BootTime()))
					return
				}

				time.Sleep(2 * transport.PromptResponse) // the wait
				at := clock.BootTime().Add(-test.age)
				written <- at
				if r.URL.Query().Has("bind") {
					fmt.Fprint(w, "event: held\ndata: ")
				}
				fmt.Fprintln(w, grantAt(at))
			})

			params := url.Values{"wait": {"1m"}}
			for method, acquire := range map[string]func() Grant{
				"RequestGrant": func() Grant { return mustAcquire(t, c, "k", params) },
				"Bind":         func() Grant { return mustBind(t, c).Grant },
			} {
				start := clock.BootTime()
				got := acquire().ValidUntil
				elapsed := clock.BootTime().Sub(start)

				// The error is at most the time that the call took, plus rounding. It can extend
				// only a grant that is older than its request, which a sidecar never sends.
				end := (<-written).Add(validFor)
				low, high := end.Add(-elapsed-2*time.Millisecond), end.Add(elapsed/1000+2*time.Millisecond)
				if test.age > 0 {
					low, high = end.Add(-2*time.Millisecond), high.Add(elapsed)
				}
				if test.getStatus != http.StatusOK {
					low, high = start.Add(validFor), end
				}
				if got < low || got > high {
					t.Errorf("%s, %s, clock ahead by %v: ValidUntil = %v, want %v to %v", method, name, ahead, got, low, high)
				}
			}
		}
	}
}

func TestWaitOfABoundLockCountsTowardsItsValidity(t *testing.T) {
	const wait = 2 * transport.PromptResponse
	written := make(chan clock.Instant, 1)
	c := startServer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet { // on a busy machine
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		time.Sleep(wait)
		written <- clock.BootTime()
		fmt.Fprintf(w, "event: held\ndata: {\"valid_for_ms\":1000,\"valid_until_boottime_ms\":5000,\"waited_ms\":%d}\n", wait.Milliseconds())
	})

	start := clock.BootTime()
	got := mustBind(t, c).Grant.ValidUntil
	if low, high := start.Add(wait-wait/1000+time.Second), (<-written).Add(time.Second); got < low || got > high {
		t.Errorf("ValidUntil = %v, want %v to %v", got, low, high)
	}
}

func TestValidityWithoutAWaitCountsFromTheRequest(t *testing.T) {
	var received clock.Instant
	c := startServer(t, func(w http.ResponseWriter, _ *http.Request) {
		received = clock.BootTime()
		fmt.Fprint(w, `{"valid_for_ms":1000}`)
	})

	start := clock.BootTime()
	got := mustAcquire(t, c, "k", nil).ValidUntil
	if low, high := start.Add(time.Second), received.Add(time.Second); got < low || got > high {
		t.Errorf("ValidUntil without wait = %v, want %v to %v", got, low, high)
	}
}
