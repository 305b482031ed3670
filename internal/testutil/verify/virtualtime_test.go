package verify

import (
	"runtime"
	"sync"
	"testing"
	"time"
)

func TestVirtualTimeHasOneCoreOnlyUnderTheRaceDetector(t *testing.T) {
	const cores = 4
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(cores))

	want := cores
	if RaceDetector {
		want = 1
	}
	InVirtualTime(t, func(t *testing.T) {
		Equal(t, "cores in the bubble", runtime.GOMAXPROCS(0), want)

		// On several cores, these timers can crash the race detector.
		var receivers sync.WaitGroup
		for range 2 * cores {
			receivers.Go(func() {
				for range 10_000 {
					<-time.After(0)
				}
			})
		}
		receivers.Wait()
	})
	Equal(t, "cores after the bubble", runtime.GOMAXPROCS(0), cores)
}
