package record

import (
	"sync"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/store"
)

const (
	budgetPeriod = 10 * time.Minute

	// minBudgetSample keeps a few jobs with a long keep from counting as a steady rate.
	minBudgetSample = 100
)

// minHoldRate estimates how many minimum holds would accumulate if the process went on as in the
// current period.
type minHoldRate struct {
	mu      sync.Mutex
	since   clock.Instant
	count   int
	seconds float64 // the sum of their lengths
	warned  bool
}

// add counts a minimum hold. It reports once per period that the estimate exceeds the budget.
func (r *minHoldRate) add(now clock.Instant, length time.Duration, budget int) (exceeded bool) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.count == 0 || now.Sub(r.since) > budgetPeriod {
		r.since = now
		r.count = 0
		r.seconds = 0
		r.warned = false
	}
	r.count++
	r.seconds += length.Seconds()

	if r.warned || r.count < minBudgetSample || r.seconds/budgetPeriod.Seconds() <= float64(budget) {
		return false
	}
	r.warned = true
	return true
}

// countMinHold warns if the process's done records would exceed Limits.DoneRecords.
func (s *Store) countMinHold(key store.Key, length time.Duration) {
	if key.IsSuccessKey() {
		return // it replaces an earlier one
	}

	budget := s.cfg.Limits.DoneRecords
	if budget > 0 && s.minHolds.add(s.cfg.Now(), length, budget) {
		s.cfg.Log.Warn("done records will exceed the store's budget; shorten keep, or use another store",
			"budget", budget, "keep", length.Round(time.Second))
	}
}
