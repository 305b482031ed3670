package main

import "fmt"

// The highest acceptable results of the stores. README.md lists them.
const (
	maxGrowth             = 12 // × the cost of a tenth of the waiters
	maxDeadWaiterSeconds  = 8
	maxKubernetesRequests = 0.35 // × client-go's
	maxKubernetesHandover = 0.05 // × client-go's
	maxPostgresRoundTrips = 3
	maxIdleMiB            = 6
)

// atMost gives a result its target.
func (f result) atMost(target float64) result {
	f.target = target
	return f
}

// verdict compares a result with its target. A result that is not positive is within the
// noise of its measurement.
func (f result) verdict() string {
	outcome := "met"
	switch {
	case !(f.value > 0):
		outcome = "UNCLEAR"
	case f.value > f.target:
		outcome = "MISSED"
	}
	return fmt.Sprintf("%-7s %s: %.3g %s, target at most %g", outcome, f.name, f.value, f.unit, f.target)
}
