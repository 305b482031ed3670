package history

import (
	"net/http"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestRefusalsBeyondTheRate(t *testing.T) {
	for name, tt := range map[string]struct {
		exceedsRate, overRate bool
		violations            int
	}{
		"too much load":        {true, true, 0},
		"load within the rate": {false, true, 1},
		"another cause":        {true, false, 1},
	} {
		h := History{ExceedsRate: tt.exceedsRate}
		for second := range 10 {
			at := instant(clock.Instant(time.Duration(second) * time.Second))
			refused := Event{Span: at, Op: Acquire, Status: http.StatusServiceUnavailable, OverRate: tt.overRate}
			h.Claims = append(h.Claims, Claim{Terms: Terms{TTL: SurvivorTTL}, Bystander: true, Events: []Event{refused}})
		}

		verify.Equal(t, name+": violations of availability", len(checkAvailability(h)), tt.violations)
		verify.Equal(t, name+": violations of bystanders", len(checkBystanders(h)), tt.violations)
	}
}
