package e2e

import (
	"bytes"
	"fmt"
	"os"
	"runtime"
	"slices"
	"sync"
	"text/template"
	"time"

	"github.com/locksidecar/locksidecar/e2e/journal"
)

// measured is the data for handover.md.tmpl.
var measured struct {
	sync.Mutex
	Kubernetes    string
	Nodes, CPUs   int
	Terminations  []*row
	Memory        float64       // anonymous memory of an idle sidecar, in MiB
	RSS           float64       // resident set size of an idle sidecar, in MiB
	CPU           float64       // CPU use of an idle sidecar, in millicores
	Window        time.Duration // duration of the CPU measurement
	With, Without int64         // application start-up time with and without the sidecar, in ms

	FirstPostWith, FirstPostWithout int64 // a container's first POST with and without release-on-exit, in ms
}

// row describes one kind of termination or failure of a pod that holds a lock.
type row struct {
	Event     string
	Lock      string  // plain or bound, and whether the pod has release-on-exit
	Handovers []int64 // in ms; empty if the holder kept the lock
	Overlap   int64   // the longest overlap, in ms
}

// recordHandover records how long the waiter needed to acquire the lock, and the
// overlap that the journal shows.
func (s *scenario) recordHandover(event, lock string, elapsed time.Duration) {
	s.Helper()
	overlap := journal.Overlap(s.events()).Milliseconds()
	r := s.recordEvent(event, lock)
	measured.Lock()
	defer measured.Unlock()
	r.Handovers = append(r.Handovers, elapsed.Milliseconds())
	r.Overlap = max(r.Overlap, overlap)
}

// recordEvent returns the row for an event, adding one without handovers if necessary.
func (s *scenario) recordEvent(event, lock string) *row {
	measured.Lock()
	defer measured.Unlock()
	for _, r := range measured.Terminations {
		if r.Event == event && r.Lock == lock {
			return r
		}
	}
	r := &row{Event: event, Lock: lock}
	measured.Terminations = append(measured.Terminations, r)
	return r
}

// Range formats the shortest and the longest handover.
func (r *row) Range() string {
	if len(r.Handovers) == 0 {
		return "holder keeps the lock"
	}
	if shortest, longest := slices.Min(r.Handovers), slices.Max(r.Handovers); shortest < longest {
		return fmt.Sprintf("%d to %d", shortest, longest)
	}
	return fmt.Sprint(r.Handovers[0])
}

// writeHandoverPage writes handover.md if E2E_HANDOVER is set.
func writeHandoverPage() error {
	if os.Getenv("E2E_HANDOVER") == "" || sharedCluster.client == nil {
		return nil
	}

	measured.Lock()
	defer measured.Unlock()
	measured.CPUs = runtime.NumCPU()
	measured.Nodes = len(sharedCluster.nodes)
	page, err := template.ParseFiles("handover.md.tmpl")
	if err != nil {
		return err
	}

	var out bytes.Buffer
	if err := page.Execute(&out, &measured); err != nil {
		return err
	}
	return os.WriteFile("handover.md", out.Bytes(), 0o644)
}
