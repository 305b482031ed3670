// Package api defines the wire format of the lock API, which the server (httpapi) and
// the client share. docs/openapi.yaml describes the same types.
package api

import (
	"cmp"
	"strings"
	"time"
	"unicode"

	"github.com/locksidecar/locksidecar/internal/store"
)

const (
	// HeaderFencingToken is the response header that carries a grant's fencing token.
	HeaderFencingToken = "Lock-Fencing-Token"

	// HeaderWaitsForever is set to "true" by a client that repeats its acquire request
	// whenever the wait times out. It only affects the status page.
	HeaderWaitsForever = "Lock-Waits-Forever"
)

// WaitForever is the value of the parameter wait for a wait without a time limit.
const WaitForever = "forever"

// State is the state of a lock or an acquire request in one sidecar.
type State string

const (
	StateHeld      State = "held"
	StateAtRisk    State = "at_risk"   // still valid, but a renewal is overdue
	StateAcquiring State = "asking"    // an acquire request to the store is in flight
	StateWaiting   State = "waiting"   // queued
	StateReleasing State = "releasing" // the store has not confirmed the release yet
	StateLost      State = "lost"
)

// Cause is the reason why a lock was lost.
type Cause string

const (
	CauseExpired  Cause = "expired"  // not renewed in time
	CauseTaken    Cause = "taken"    // the store has another holder
	CauseGone     Cause = "gone"     // the key disappeared from the store
	CauseMaxHold  Cause = "max_hold" // the maximum hold time was reached
	CauseShutdown Cause = "shutdown" // the sidecar shut down
	CauseRevoked  Cause = "revoked"  // another client of this sidecar released it
)

// EventKind is the name of a server-sent event in a lock's stream.
type EventKind string

// The data of EventLost and EventReleased is an [Event], and the stream ends after
// them. The data of all other kinds is a [Grant].
const (
	EventHeld     EventKind = "held"
	EventRenewed  EventKind = "renewed"
	EventAtRisk   EventKind = "at_risk"
	EventDraining EventKind = "draining"
	EventLost     EventKind = "lost"
	EventReleased EventKind = "released"
)

// Grant describes a held lock.
type Grant struct {
	Key          store.Key   `json:"key"`
	State        State       `json:"state"`
	Owner        string      `json:"owner"`
	Note         string      `json:"note"`
	FencingToken store.Fence `json:"fencing_token"`
	AcquiredAt   Time        `json:"acquired_at"`
	TTLMS        int64       `json:"ttl_ms"`
	Validity
	MaxValidityMS   int64  `json:"max_validity_ms,omitempty"`    // the restart guard's period, only if it limits this validity
	ExpiryCause     Cause  `json:"expiry_cause,omitempty"`       // what will end this validity, unless that is CauseExpired
	FinalValidForMS int64  `json:"final_valid_for_ms,omitempty"` // the longest validity that max_hold allows; only after the final renewal
	Renew           bool   `json:"renew"`
	Bind            string `json:"bind"`
	MaxHoldMS       int64  `json:"max_hold_ms"` // 0 means no limit
	MinHoldMS       int64  `json:"min_hold_ms"`
	AckedReplicas   int    `json:"acked_replicas,omitempty"` // only if the sidecar waits for replicas
	HeldForMS       int64  `json:"held_for_ms"`
	Renewals        int    `json:"renewals"`
	WaitedMS        int64  `json:"waited_ms,omitempty"`    // only in the first event of a bound lock; rounded down
	QueueLength     *int   `json:"queue_length,omitempty"` // only if requested and known
	Sharing
}

// Validity is how long a client may rely on a lock without a further response.
type Validity struct {
	ValidForMS           int64 `json:"valid_for_ms"`            // from the response, rounded down
	ValidUntilBoottimeMS int64 `json:"valid_until_boottime_ms"` // the sidecar's CLOCK_BOOTTIME
}

// Event is the data of a stream's last event. No other client can acquire the lock
// before its Validity ends.
type Event struct {
	Key          store.Key   `json:"key"`
	FencingToken store.Fence `json:"fencing_token"`
	Cause        Cause       `json:"cause,omitempty"` // only for EventLost
	LostAt       Time        `json:"lost_at,omitzero"`
	Validity
}

// Loss describes how a lock was lost.
type Loss struct {
	FencingToken store.Fence `json:"fencing_token"`
	Cause        Cause       `json:"cause"`
	LostAt       Time        `json:"lost_at,omitzero"`
}

// Entry is an element of GET /locks.
type Entry struct {
	State State     `json:"state"`
	Key   store.Key `json:"key"`
	Owner string    `json:"owner"`
	Note  string    `json:"note"`
	At    Time      `json:"at"` // when the entry reached this state
	Held  *Grant    `json:"held,omitempty"`
	Lost  *Loss     `json:"lost,omitempty"`
}

// StoredLock is an element of GET /locks?all=true.
type StoredLock struct {
	Key store.Key `json:"key"`
	*LockInfo
}

// LockInfo is the state of a key in the store. Nil fields are unknown.
type LockInfo struct {
	State       store.LockState `json:"state"`
	Holder      *Holder         `json:"holder"`
	ExpiresInMS *int64          `json:"expires_in_ms"`
	QueueLength *int            `json:"queue_length"`

	// Only for a semaphore or shared lock. Holder and ExpiresInMS describe one holder.
	HolderCount int `json:"holder_count,omitempty"`
	Sharing         // the lowest limit among the holders

	Done        bool         `json:"done,omitempty"`        // the minimum hold is the record of a successful run
	Transaction *Transaction `json:"transaction,omitempty"` // it guards Holder's grant, which has ended
	Refusal     *Refusal     `json:"refusal,omitempty"`     // only if no holder is known
}

// IsAttempt reports whether the key has a done record whose run may be in progress, or have failed.
func (i LockInfo) IsAttempt() bool {
	if !i.Done || i.Holder == nil {
		return false
	}

	_, isAttempt := store.SplitAttempt(i.Holder.Note)
	return isAttempt
}

// Transaction is an open database transaction that keeps a key unavailable.
type Transaction struct {
	PID int `json:"pid,omitempty"` // of its session; 0 if unknown
}

// Refusal is the error response that an acquisition would get.
type Refusal struct {
	Code   string `json:"code"`
	Detail string `json:"detail"`

	PauseLeftMS int64 `json:"pause_left_ms,omitempty"` // only for store_recovering
}

// PauseLeftMS returns the field pause_left_ms. It is rounded up, and never 0.
func PauseLeftMS(pause store.RestartGuardError) int64 { return pause.Left().Milliseconds() + 1 }

// Holder is the public information about a lock's holder.
type Holder struct {
	Pod   string `json:"pod"`
	Since *Time  `json:"since"`
	Note  string `json:"note"`
	PID   int    `json:"pid,omitempty"` // of the client's process in that pod; 0 if unknown
}

// NewLockInfo converts a store's lock information to the wire format. Of all refusals, it
// converts only the restart guard.
func NewLockInfo(key store.Key, stored store.LockInfo) *LockInfo {
	// A client may still hold a lock that the store has lost.
	if store.IsRecovering(stored.Refusal) {
		pause, _ := store.PauseOf(stored.Refusal)
		refusal := &Refusal{Code: "store_recovering", Detail: pause.Error(), PauseLeftMS: PauseLeftMS(pause)}
		return &LockInfo{State: store.LockUnknown, Refusal: refusal}
	}

	info := &LockInfo{State: cmp.Or(stored.State, store.LockUnknown)}
	if info.State == store.LockUnknown {
		return info
	}

	info.ExpiresInMS = new(stored.ExpiresIn.Milliseconds())
	info.QueueLength = &stored.QueueLength
	info.Holder = NewHolder(stored.Holder, stored.Token)
	info.HolderCount = stored.HolderCount
	info.Sharing = NewSharing(stored.Limit)

	_, _, isRun := key.SplitRun()
	info.Done = isRun && stored.State == store.LockMinHold
	if stored.Guarded {
		info.Transaction = &Transaction{PID: stored.SessionPID}
	}
	return info
}

// Printable replaces control characters, which a terminal would interpret. Text from
// the store is untrusted, because other programs can write there.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return unicode.ReplacementChar
		}
		return r
	}, text)
}

// Time is a wall-clock time for display. It is encoded in UTC with milliseconds.
type Time struct{ time.Time }

// MarshalJSON implements [encoding/json.Marshaler].
func (t Time) MarshalJSON() ([]byte, error) {
	return t.UTC().AppendFormat(nil, `"2006-01-02T15:04:05.000Z07:00"`), nil
}
