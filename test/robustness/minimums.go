package robustness

import "github.com/locksidecar/locksidecar/test/robustness/history"

// The minimums of the random workloads, as an average over the scenarios of one store. They hold
// on a busy machine with two cores. go test -v logs the counts.
var (
	expectFewLocks = expectRandom("held-", history.Counts{history.Grants: 6, history.Renewals: 4, history.Refusals: 12})

	expectManyLocks = expectRandom("held-", history.Counts{history.Grants: 150, history.Renewals: 30, history.Refusals: 12})

	expectPatches = expectRandom("held-", history.Counts{history.Grants: 40, history.Releases: 20, history.Patches: 20, history.Refusals: 20})

	expectMixed = expectRandom("mixed-", history.Counts{history.Grants: 9, history.Releases: 6, history.HandOvers: 3, history.Refusals: 3})

	expectLightMixed = expectRandom("mixed-", history.Counts{history.Grants: 20, history.Releases: 10})

	expectQueue = expectRandom(queueKey, history.Counts{history.Grants: 12, history.Releases: 12, history.HandOvers: 10})

	expectRaces = expectRandom("race-", history.Counts{history.Grants: 12, history.Releases: 12, history.Refusals: 20, history.Linearized: 20})

	expectExec = expectRandom("exec-", history.Counts{history.Grants: 6, history.Commands: 6, history.HandOvers: 2})

	expectPermits = expectRandom("permits-", history.Counts{
		history.Grants: 9, history.Releases: 6, history.HandOvers: 3, history.Joins: 3, history.Refusals: 9,
	})

	expectPermitQueue = expectRandom("permit-queue", history.Counts{history.Grants: 12, history.Releases: 12, history.HandOvers: 10, history.Joins: 1})

	expectPermitRaces = expectRandom("permit-race-", history.Counts{
		history.Grants: 12, history.Releases: 12, history.Joins: 1, history.Refusals: 2, history.Linearized: 12,
	})

	expectDisconnects = append(
		expectRandom("reset-", history.Counts{history.Grants: 6, history.Resets: 6}),
		expectRandom("disconnects", history.Counts{history.HalfCloses: 3})...)

	expectBystanders = expectRandom("bystander", history.Counts{history.Grants: 45, history.Releases: 45, history.HandOvers: 15, history.Renewals: 6})
)

// The minimums of the faults of TestIsolation.
var (
	expectIsolation = expect("bystander", history.Counts{history.Bystanders: 45})

	expectHungShard = append(expect("hung-", history.Counts{history.Failures: 1000}), expectIsolation...)
)

func expectLongQueue(writers int) []history.Workload {
	return append(expect("long-queue-", history.Counts{history.Releases: writers, history.HandOvers: writers}), expectIsolation...)
}

// expectLongLocks applies to each kind of holder in TestDataLoss.
func expectLongLocks(keyPrefix string, terms history.Terms, regrants int) []history.Workload {
	minimums := history.Counts{history.Regrants: regrants}
	if !terms.Bound && !terms.Exec {
		minimums[history.Recoveries] = 1
	}
	return expect(keyPrefix, minimums)
}

const handOversBetweenVersions = 6 // in each direction

// The minimums of TestLiveness and TestMixedVersions.
var (
	expectLiveness = append(
		expect("held-", history.Counts{history.Survivors: 3}),
		expect("bystander", history.Counts{history.LaterBystanders: 12})...)

	expectMixedVersions = expect(versionsKey, history.Counts{history.ToOld: handOversBetweenVersions, history.FromOld: handOversBetweenVersions})

	expectMixedQueue = expect(queueKey, history.Counts{history.ToOld: 1, history.FromOld: 1})
)

// jobMinimums apply to the 24 ticks of TestScheduledJobs. The first run of a third is made to
// fail, and that of another third is killed.
var jobMinimums = history.Counts{
	history.Successes: 5, history.Takeovers: 2, history.FailedRuns: 2, history.KilledRuns: 2, history.Skips: 5,
	history.StatusChecks: 4, history.PreventedRetries: 1,
}

func expect(keyPrefix string, minimums history.Counts) []history.Workload {
	return []history.Workload{{KeyPrefix: keyPrefix, Minimums: minimums}}
}

func expectRandom(keyPrefix string, minimums history.Counts) []history.Workload {
	return []history.Workload{{KeyPrefix: keyPrefix, Minimums: minimums, Random: true}}
}
