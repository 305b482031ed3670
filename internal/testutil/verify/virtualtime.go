package verify

import (
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
	"testing/synctest"
)

// RaceDetector reports whether the tests were built with -race.
var RaceDetector = func() bool {
	info, _ := debug.ReadBuildInfo()
	return slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}()

// InVirtualTime runs test in a synctest bubble. Use it instead of [synctest.Test].
//
// Under the race detector, the bubble gets one core, and the test must not be parallel. The timers
// of a bubble share one race context, so two that fire at once crash the detector
// (https://go.dev/issue/78156). One core hides interleavings, so make test RACE=1 also runs these
// tests without the detector. For the same reason, repeat a flaky one without -race.
func InVirtualTime(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	if RaceDetector {
		t.Setenv("GOMAXPROCS", "1") // panics in a parallel test, which would share the limit with others
		cores := runtime.GOMAXPROCS(1)
		defer runtime.GOMAXPROCS(cores)
	}
	synctest.Test(t, test)
}
