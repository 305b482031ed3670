package metrics

import (
	"errors"
	"slices"
	"time"

	"github.com/locksidecar/locksidecar/internal/locker"
	"github.com/locksidecar/locksidecar/internal/store"
)

var _ locker.Observer = (*Metrics)(nil)

// acquireResults lists all results of acquireResult.
var acquireResults = []string{
	"granted", "wait_timeout", "caller_gone",
	"repeated", "held", "done", "key_conflict", "refused", "store_error", "unresolved",
}

// timedResults are the results that measure a wait. Immediate rejections are omitted,
// because they would skew the wait times.
var timedResults = []string{"granted", "wait_timeout", "caller_gone"}

func acquireResult(repeated bool, err error) string {
	held, isHeld := errors.AsType[*locker.HeldError](err)
	_, failed := errors.AsType[*store.Error](err)
	switch {
	case repeated:
		return "repeated"
	case err == nil:
		return "granted"
	case isHeld && held.Done:
		return "done"
	case isHeld && held.TimedOut:
		return "wait_timeout"
	case isHeld:
		return "held"
	case errors.Is(err, store.ErrKeyConflict):
		return "key_conflict"
	case errors.Is(err, locker.ErrAcquireUnresolved):
		return "unresolved"
	case errors.Is(err, locker.ErrCallerGone):
		return "caller_gone"
	case failed:
		return "store_error"
	}
	return "refused" // for example at a limit, while draining, or owner_busy
}

// Acquired records the result of an acquire request.
func (m *Metrics) Acquired(repeated bool, err error, waited time.Duration) {
	result := acquireResult(repeated, err)
	m.acquires.WithLabelValues(result).Inc()
	if slices.Contains(timedResults, result) {
		m.acquireWait.WithLabelValues(result).Observe(waited.Seconds())
	}
}

// limitCodes lists the codes of the API's 429 responses.
var limitCodes = []string{
	"low_memory", "too_many_connections", "too_many_feeds", "too_many_locks", "too_many_streams", "too_many_waiters",
}

// Refused records a request that exceeded a limit.
func (m *Metrics) Refused(code string) { m.refusals.WithLabelValues(code).Inc() }

// Released records a release.
func (m *Metrics) Released(result locker.ReleaseResult) {
	m.releases.WithLabelValues(string(result)).Inc()
}

// Lost records a lost lock.
func (m *Metrics) Lost(cause locker.Cause) { m.lost.WithLabelValues(string(cause)).Inc() }

// Held records the hold time of a lock that has ended.
func (m *Metrics) Held(duration time.Duration) { m.hold.Observe(duration.Seconds()) }

// Orphan records a value with a missing or implausible TTL at a lock's key.
func (m *Metrics) Orphan() { m.orphans.Inc() }

// WokenUp records a notification for a waiter.
func (m *Metrics) WokenUp() { m.wakeups.Inc() }

// Polled records a waiter's store request that no notification caused.
func (m *Metrics) Polled() { m.polls.Inc() }

// Renewed records the validity that remained at a successful renewal.
func (m *Metrics) Renewed(slack time.Duration) { m.renewalSlack.Observe(slack.Seconds()) }

// HandedOver records how long it took to pass a lock to a waiter.
func (m *Metrics) HandedOver(took time.Duration) { m.handover.Observe(took.Seconds()) }

// renewalResults maps a store request's outcome to the result label of a renewal.
var renewalResults = map[string]string{"yes": "ok", "no": "lost", "failed": "failed", "unknown": "failed"}

// Called records a store request.
func (m *Metrics) Called(op string, took time.Duration, err error) {
	failure, failed := errors.AsType[*store.Error](err)

	var outcome string
	switch {
	case err == nil:
		outcome = "yes"
	case !failed:
		outcome = "no" // the store declined, for example because the lock is held
	case failure.Certain:
		outcome = "failed"
	default:
		outcome = "unknown"
	}

	m.storeDuration.WithLabelValues(op, outcome).Observe(took.Seconds())
	if failed {
		m.storeErrors.WithLabelValues(string(failure.Reason)).Inc()
	}
	if op == "renew" {
		m.renewals.WithLabelValues(renewalResults[outcome]).Inc()
	}
}
