package httpconn

import (
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestPacerPausesOnlyAfterOverload(t *testing.T) {
	verify.InVirtualTime(t, func(t *testing.T) {
		for enabled, want := range map[bool]time.Duration{false: 0, true: pacedConnections * paceInterval} {
			p := pacer{enabled: enabled}
			start := time.Now()

			p.pause()
			p.overloaded()
			for range 2 * pacedConnections {
				p.pause()
			}
			if got := time.Since(start); got != want {
				t.Errorf("pauses with enabled=%t took %v, want %v", enabled, got, want)
			}
		}
	})
}

func TestRefusalStartsThePacingAndClosesTheConnection(t *testing.T) {
	for _, paced := range []bool{false, true} {
		s := startServer(t, Config{MaxConnections: 100, Paced: paced})
		open := s.dial("GET /refuse HTTP/1.1\r\nHost: localhost\r\n\r\n").want(429)

		if pacing := s.pacer.left.Load() > 0; pacing != paced || open == paced {
			t.Errorf("with Paced=%t: pacing = %t, connection open = %t", paced, pacing, open)
		}
	}
}
