package record

import (
	"fmt"

	"github.com/locksidecar/locksidecar/internal/store"
)

// checkLimits refuses a new claim that would take the record past Config.Limits.
func (s *step) checkLimits(spec store.ClaimSpec) error {
	limits := s.limits
	hasRoom := fits(spec.Limit, s.occupants())

	switch {
	case hasRoom && s.hasMaxHolders():
		return tooManyHolders(limits.Holders)
	case !hasRoom && !spec.Waits:
		return nil // it will not enter the record
	case spec.Waits && reaches(len(s.Queue), limits.Waiters):
		return limitError("this store allows at most %d waiters per lock", limits.Waiters)
	case spec.Waits && reaches(s.otherWaitingProcesses(), limits.WaitingProcesses):
		return limitError("this store allows at most %d waiting sidecars per lock", limits.WaitingProcesses)
	case limits.Bytes > 0 && len(Encode(s.Record)) >= limits.Bytes:
		return limitError("this store allows at most %d bytes for the holders and waiters of a lock", limits.Bytes)
	}
	return nil
}

func (s *step) hasMaxHolders() bool { return reaches(len(s.Holders), s.limits.Holders) }

// otherWaitingProcesses counts the live processes in the queue, unless this one is among them.
func (s *step) otherWaitingProcesses() int {
	processes := make(map[string]bool)
	for _, w := range s.Queue {
		if w.Process == s.process {
			return 0
		}
		if s.isAlive(w) {
			processes[w.Process] = true
		}
	}
	return len(processes)
}

func reaches(count, limit int) bool { return limit > 0 && count >= limit }

func tooManyHolders(limit int) error {
	return limitError("this store allows at most %d holders per lock", limit)
}

func limitError(format string, args ...any) error {
	return &store.Error{Reason: store.ReasonLimit, Certain: true, Err: store.Public(fmt.Sprintf(format, args...))}
}
