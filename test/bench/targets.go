package main

import (
	"cmp"
	"fmt"
	"io"
	"strings"
)

// README.md lists the targets.
const (
	maxBoundCPU        = 1.3  // × the sidecar's CPU time for a plain cycle
	maxClientLatency   = 1.3  // × plain HTTP from the same language
	maxNetworkLatency  = 1.8  // × a Redis library, with networkDelay
	maxPostgresLatency = 1.35 // × a lock table, with 1 ms per commit
	maxHandoverTraffic = 4    // × that with a tenth of the waiting sidecars
	maxGrowth          = 12   // × the cost of a tenth of the waiters or replicas
	maxRegression      = 1.1  // × the previous release
	maxHookSlowdown    = 1.03 // × a plain cycle of the latest release, both with release-on-exit
	maxSettingCost     = 1.05 // × a plain cycle without release-on-exit
	minGuardThroughput = 0.9  // × that without the restart guard
	maxGuardCPU        = 1.3  // × Redis's CPU time without it
	maxCuratorCycle    = 1.5  // × InterProcessMutex
	maxCuratorHandover = 3    // × InterProcessMutex

	maxDeadWaiterSeconds = 8
	maxExitHandoverMS    = 50 // p99
	maxTickDelayMS       = 50 // p99 on Redis
	maxSchedulesMiB      = 10 // for 1,000 idle schedules
	maxIdleMiB           = 6
	maxDelayErrorMS      = 0.05 // of networkDelay
)

// contentionTargets are multiples of a library's throughput and p99 wait.
type contentionTargets struct{ minThroughput, maxWait float64 }

var (
	loopbackContention = contentionTargets{minThroughput: 1.2, maxWait: 0.1}
	networkContention  = contentionTargets{minThroughput: 1.35, maxWait: 0.1}
)

func (f result) atMost(target float64) result {
	f.highest = target
	return f
}

func (f result) atLeast(target float64) result {
	f.lowest = target
	return f
}

func (f result) hasTarget() bool { return f.highest > 0 || f.lowest > 0 }

// verdict is the comparison of a result with its target, or the failure of a benchmark.
type verdict struct{ outcome, subject string }

const met = "met"

func (v verdict) String() string { return fmt.Sprintf("%-7s %s", v.outcome, v.subject) }

// verdict compares a result with its target. A result that is not positive is within the
// noise of its measurement.
func (f result) verdict() verdict {
	outcome := met
	switch {
	case !(f.value > 0):
		outcome = "UNCLEAR"
	case f.value < f.lowest, f.highest > 0 && f.value > f.highest:
		outcome = "MISSED"
	}

	var bounds []string
	if f.lowest > 0 {
		bounds = append(bounds, fmt.Sprintf("at least %g", f.lowest))
	}
	if f.highest > 0 {
		bounds = append(bounds, fmt.Sprintf("at most %g", f.highest))
	}

	figures := fmt.Sprintf("%.4g %s", f.value, f.unit)
	if f.isRatio() {
		baseline, figure, _ := strings.Cut(f.baseline, ": ")
		figures = fmt.Sprintf("%s against %s (%s), ratio %.4g", f.detail, figure, baseline, f.value)
	}
	return verdict{outcome, fmt.Sprintf("%s: %s, target %s", f.name, figures, strings.Join(bounds, " and "))}
}

// printVerdicts logs all verdicts, and lists those other than met below the table.
func printVerdicts(verdicts []verdict, table, log io.Writer) {
	if len(verdicts) == 0 {
		return
	}

	fmt.Fprint(log, "\nTargets:\n")
	for _, v := range verdicts {
		fmt.Fprintln(log, v)
	}
	fmt.Fprint(table, missedTargets(verdicts))
}

// missedTargets returns a Markdown section with the verdicts other than met.
func missedTargets(verdicts []verdict) string {
	var misses strings.Builder
	for _, v := range verdicts {
		if v.outcome != met {
			fmt.Fprintf(&misses, "- %s (%s)\n", v.subject, strings.ToLower(v.outcome))
		}
	}
	return "\n## Missed targets\n\n" + cmp.Or(misses.String(), "None.\n")
}
