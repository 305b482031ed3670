package verify

import (
	"fmt"
	"testing"
	"time"
)

func TestPollSlowsDownToItsIntervalAndTimesOut(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		start := time.Now()
		var calls []int64
		got := Poll(300*time.Millisecond, 100*time.Millisecond, func() bool {
			calls = append(calls, time.Since(start).Milliseconds())
			return false
		})

		Equal(t, "Poll", got, false)
		Equal(t, "times of the calls in ms", fmt.Sprint(calls), "[0 10 30 70 150 250 350]")
	})
}

func TestPollRepeatsCallThatOutlastedTheTimeout(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		calls := 0
		got := Poll(time.Second, time.Second, func() bool {
			time.Sleep(time.Minute)
			calls++
			return calls == 2
		})

		Equal(t, "Poll", got, true)
	})
}
