package health

import (
	"slices"

	"github.com/locksidecar/locksidecar/internal/store/diagnosis"
)

// CheckRecords turns on the warnings that concern only done records. Call it when a client
// uses a run ID. Repeated calls are cheap.
func (m *Monitor) CheckRecords() {
	if m.checksRecords.Swap(true) {
		return
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.logReportsLocked()
}

// relevantWarnings leaves out the warnings about done records if no client has used any.
func (m *Monitor) relevantWarnings(warnings []diagnosis.Warning) []diagnosis.Warning {
	if m.checksRecords.Load() {
		return warnings
	}
	return slices.DeleteFunc(slices.Clone(warnings), func(w diagnosis.Warning) bool { return w.RecordsOnly })
}
