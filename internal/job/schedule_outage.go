package job

import (
	"slices"
	"sync"

	"github.com/locksidecar/locksidecar/internal/cli"
)

// outageLog reports the start and the end of an outage in the words of the client libraries.
// An outage of a schedule can span many waits, each of which would report it again.
type outageLog struct {
	logf func(format string, args ...any)

	mu    sync.Mutex
	codes []string // of the failures that were reported in this outage
}

// failed reports each kind of failure once, so that the first does not hide a later one.
func (o *outageLog) failed(code string, failure error) {
	o.mu.Lock()
	defer o.mu.Unlock()

	switch {
	case slices.Contains(o.codes, code):
		return
	case len(o.codes) == 0:
		o.logf("locks are unavailable; still trying: %v", failure)
	default:
		o.logf("locks are still unavailable: %v", failure)
	}
	o.codes = append(o.codes, code)
}

// observe ends the outage if a request has succeeded or met contention. A nil log ignores it.
func (o *outageLog) observe(err error) {
	if o == nil || err != nil && cli.Classify(err) != cli.ClassConflict {
		return
	}

	o.mu.Lock()
	defer o.mu.Unlock()

	if len(o.codes) > 0 {
		o.logf("locks are available again")
	}
	o.codes = nil
}
