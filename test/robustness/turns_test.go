package robustness

import (
	"flag"
	"testing"
	"time"
)

// turns has an element for each scenario that runs.
var turns chan struct{}

// takeTurns makes -parallel limit the scenarios instead of the tests. A test runs the scenarios
// of one store in order, so a long test that began last would run alone at the end.
func takeTurns() {
	flag.Parse()
	parallel := flag.Lookup("test.parallel").Value.(flag.Getter)
	turns = make(chan struct{}, parallel.Get().(int))
	_ = parallel.Set("1000") // the value is valid
}

// awaitTurn returns after the callers that have waited longer.
func awaitTurn() (end func()) {
	turns <- struct{}{}
	return func() { <-turns }
}

// runInTurn waits for a turn and runs a subtest. It returns how long the subtest ran.
func runInTurn(t *testing.T, name string, test func(*testing.T)) time.Duration {
	endTurn := awaitTurn()
	defer endTurn()

	start := time.Now()
	t.Run(name, test)
	return time.Since(start)
}
