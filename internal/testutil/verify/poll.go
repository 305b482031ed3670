package verify

import (
	"testing"
	"time"
)

// Eventually polls a condition, and ends the test if it stays false for a minute.
func Eventually(t testing.TB, what string, condition func() bool) {
	t.Helper()
	if !Poll(time.Minute, 10*time.Millisecond, condition) {
		t.Fatalf("timed out after a minute waiting until %s", what)
	}
}

// Poll reports whether a condition becomes true within the timeout. The pause between
// two calls doubles from a tenth of the interval up to the interval. The last call
// starts after the timeout, so a stalled machine alone cannot cause a failure.
func Poll(timeout, interval time.Duration, condition func() bool) bool {
	start := time.Now()
	for pause := interval / 10; ; pause = min(2*pause, interval) {
		last := time.Since(start) >= timeout
		if condition() {
			return true
		}
		if last {
			return false
		}
		time.Sleep(pause)
	}
}

// IsClosed reports whether a channel is closed, without blocking.
func IsClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}
