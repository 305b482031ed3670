package transport

import (
	"slices"
	"testing"
	"time"
)

func TestRejectedWaitIsRepeatedAsForeverAndThenAsAPoll(t *testing.T) {
	for name, test := range map[string]struct {
		remaining time.Duration
		want      []time.Duration // each but the last is rejected
	}{
		"limit":       {2 * time.Hour, []time.Duration{2 * time.Hour, Forever, 0}},
		"short limit": {time.Microsecond, []time.Duration{time.Millisecond, Forever, 0}},
		"no limit":    {Forever, []time.Duration{Forever, 0}},
		"no time":     {0, []time.Duration{0}},
	} {
		var accepted AcceptedWaits
		var got []time.Duration
		for range test.want {
			wait := accepted.Choose(test.remaining)
			got = append(got, wait)
			accepted.Exclude(wait)
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: waits = %v, want %v", name, got, test.want)
		}
	}
}
