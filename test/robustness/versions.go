package robustness

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/locksidecar/locksidecar/test/robustness/history"
)

// oldRelease is a release that runs beside the binary under test.
type oldRelease struct{ version, binary string }

// withOldSidecars makes some sidecars, and the commands that use them, run another binary.
func (s scenario) withOldSidecars(old oldRelease, sidecars ...int) scenario {
	s.old = old
	s.oldSidecars = sidecars
	s.workloads = append(slices.Clone(s.workloads), workload{"versions", startVersions, expectMixedVersions})
	return s
}

const versionsKey = "versions"

// startVersions hands locks over between sidecar 0 and the others, which have the other version.
// The other workloads choose their sidecars at random, and faults can leave them no such pair.
func startVersions(b *testbed) {
	const maxPause = 2 * time.Second
	for other := 1; other < sidecarCount; other++ {
		b.spawn(maxPause, func(*rand.Rand) { b.startHandOver(b.newKey(versionsKey), 0, other, shortHold) })
		b.spawn(maxPause, func(*rand.Rand) { b.startHandOver(b.newKey(versionsKey), other, 0, shortHold) })
	}
}

// completeVersions runs that workload alone until it has met its minimums, because the others can
// keep sidecar 0 overloaded after the faults. If it never does, the check of the workload fails.
func (b *testbed) completeVersions() {
	complete := func() bool {
		counts := b.historySoFar().Counts(versionsKey)
		return min(counts[history.ToOld], counts[history.FromOld]) >= handOversBetweenVersions
	}
	if len(b.oldSidecars) == 0 || complete() {
		return
	}

	stopClients := b.activate()
	startVersions(b)
	poll(complete)
	stopClients()
}

func (b *testbed) binaryOf(sidecar int) string {
	if slices.Contains(b.oldSidecars, sidecar) {
		return b.old.binary
	}
	return b.binary
}

// mixedQueueScenario has only a harmless fault, so both versions must keep their locks and
// serve their common queues in order.
func mixedQueueScenario(store storeKind, seed uint64) scenario {
	s := livenessScenario(store, transient(faultNamed(networkFaults, "latency"), history.Harmless, longDegradation), seed)
	only := &s.lanes[0][0]
	only.choice %= 3 // a round trip of at most 150 ms, at which the order is checked
	only.expected = slices.Concat(only.expected, expectMixedQueue)
	return s
}
