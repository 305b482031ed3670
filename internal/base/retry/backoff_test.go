package retry

import (
	"context"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestBackoffDoublesUpToItsLimit(t *testing.T) {
	backoff := Backoff{Max: 5 * time.Second}
	for range 2 {
		for _, seconds := range []time.Duration{1, 2, 4, 5, 5} {
			want := seconds * time.Second
			if got := backoff.Next(time.Second); got < want/2 || got > want {
				t.Errorf("Next() = %v, want %v to %v", got, want/2, want)
			}
		}
		backoff.Reset()
	}
}

func TestSleepEndsWithItsContext(t *testing.T) {
	verify.InVirtualTime(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()

		start := time.Now()
		first, second := Sleep(ctx, 2*time.Second), Sleep(ctx, 2*time.Second)
		if elapsed := time.Since(start); !first || second || elapsed != 3*time.Second {
			t.Errorf("two sleeps returned %v and %v after %v, want true and false after 3s", first, second, elapsed)
		}
	})
}
