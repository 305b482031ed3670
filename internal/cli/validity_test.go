package cli

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/base/duration"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestSidecarClock(t *testing.T) {
	// The first message is written at 1,000,000 ms on our clock, and arrives 5 ms later.
	// The second has a validity of 30 s.
	tests := map[string]struct{ writtenMS, arrivedMS, wantMS int64 }{
		"same delay":   {1_010_000, 1_010_005, 1_040_005},
		"lower delay":  {1_010_000, 1_010_000, 1_040_000},
		"delayed 10 s": {1_010_000, 1_020_005, 1_040_025}, // includes 20 ms for drift
	}
	for name, test := range tests {
		for _, aheadMS := range []int64{0, -900_000, 900_000} {
			message := func(writtenMS int64) api.Validity {
				return api.Validity{ValidForMS: 30_000, ValidUntilBoottimeMS: writtenMS + aheadMS + 30_000}
			}

			var c sidecarClock
			c.observe(message(1_000_000), clock.Instant(duration.Millis(1_000_005)))
			c.observe(message(test.writtenMS), clock.Instant(duration.Millis(test.arrivedMS)))
			got := c.validUntil(message(test.writtenMS)).Milliseconds()
			verify.Equal(t, fmt.Sprintf("%s, sidecar's clock ahead by %d ms", name, aheadMS), got, test.wantMS)
		}
	}
}

func TestSlowSidecarClockDoesNotShortenValidity(t *testing.T) {
	var c sidecarClock
	var latest api.Validity
	var now clock.Instant
	for step := range int64(8640) { // a day, in which the sidecar's clock loses 500 ppm
		now = now.Add(10 * time.Second)
		latest = api.Validity{ValidForMS: 30_000, ValidUntilBoottimeMS: step*9995 + 30_000}
		c.observe(latest, now)
	}
	verify.Equal(t, "validity", c.validUntil(latest).Sub(now), 30*time.Second)
}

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

				time.Sleep(2 * promptResponse) // the wait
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
				"Bind":         func() Grant { return mustBind(t, c, BindOptions{}).Grant },
			} {
				start := clock.BootTime()
				got := acquire().ValidUntil
				elapsed := clock.BootTime().Sub(start)

				// The error is at most the time that the call took, plus rounding.
				end := (<-written).Add(validFor)
				low, high := end.Add(-2*time.Millisecond), end.Add(elapsed+2*time.Millisecond)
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
