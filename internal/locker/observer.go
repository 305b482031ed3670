package locker

import "time"

// Observer receives events for metrics. Its methods are called concurrently, often
// with a mutex held. They must be fast and must not call the Locker.
type Observer interface {
	// Acquired reports the result of each Acquire.
	Acquired(repeated bool, err error, waited time.Duration)
	// Released reports the first attempt to release a held lock.
	Released(result ReleaseResult)
	// Lost reports a lock that ended against its holder's will. It may be released too.
	Lost(cause Cause)
	// Held reports for how long a client held a lock, however that ended.
	Held(duration time.Duration)
	// Renewed reports an automatic renewal and the validity that was left.
	Renewed(slack time.Duration)
	// Orphan reports a value at a lock's key that has no TTL or an excessive one.
	Orphan()
	// WokenUp reports that the store notified a waiter.
	WokenUp()
	// Polled reports a waiter's request that no notification triggered.
	Polled()
	// HandedOver reports the time from a notification or a local release to the grant.
	HandedOver(took time.Duration)
	// Called reports a store request: "acquire", "acquire_in_line" (by a waiter),
	// "renew", "release", "hand_over" (a release that passed the lock to a local
	// waiter) or "inspect". A refusal is reported as an error.
	Called(request string, took time.Duration, err error)
}

// ReleaseResult says why or with what result a lock was released. It is a metric label.
type ReleaseResult string

const (
	ReleaseDone        ReleaseResult = "released"    // at a client's request
	ReleaseClientGone  ReleaseResult = "unbound"     // its bound connection closed, or its container exited
	ReleaseUndelivered ReleaseResult = "given_back"  // the grant did not reach the client
	ReleaseNotOurs     ReleaseResult = "not_ours"    // the release found the lock already lost
	ReleaseUnconfirmed ReleaseResult = "unconfirmed" // the first attempt failed
	ReleaseDropped     ReleaseResult = "dropped"     // by a shutdown
)

// ReleaseResults lists every ReleaseResult.
var ReleaseResults = []ReleaseResult{
	ReleaseDone, ReleaseClientGone, ReleaseUndelivered, ReleaseNotOurs, ReleaseUnconfirmed, ReleaseDropped,
}
