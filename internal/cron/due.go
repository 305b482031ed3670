package cron

import "time"

// Missed returns the latest tick that should have succeeded by now, if a run may take the grace
// time, and reports whether it has not. succeeded is the tick of the last success, or zero. When
// that run ended is irrelevant: the run of an older tick can end after the due one.
func (s *Schedule) Missed(succeeded, now time.Time, grace time.Duration) (due time.Time, missed bool) {
	due = s.Latest(now.Add(-grace))
	return due, succeeded.Before(due)
}
