package locker

import (
	"slices"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/store"
)

// Journal persists claims, so that the next process can recover held locks and
// release the rest.
type Journal interface {
	// Write replaces the claim's previous record. When it returns, the record survives
	// a kill of the process.
	//
	// After an error, a record of PhaseAcquiring or PhaseGranted is discarded, and the
	// acquisition must not continue. The Journal retries all other records itself,
	// because they describe what has already happened.
	Write(Record) error
}

// Phase is the state of a claim as the journal records it.
type Phase uint8

const (
	PhaseAcquiring Phase = iota + 1 // a request may have been sent
	PhaseGranted                    // granted; the client may not have received the response
	PhaseDelivered                  // the response was written
	PhaseReleasing                  // a release may have been sent
	PhaseLost                       // ended against the client's will
	PhaseDone                       // deletes the record; only the ID is set
)

// Record is a snapshot of a claim. The JSON names are part of the state directory's format.
type Record struct {
	Grant
	Phase      Phase         `json:"-"`
	At         clock.Instant `json:"at,omitempty"` // when the snapshot was taken; 0 if unknown, and the other times then count from it
	Token      store.Token   `json:"-"`
	AcquiredNS int64         `json:"acquired_at,omitempty"` // Grant.AcquiredAt in Unix nanoseconds
	Connected  bool          `json:"tethered,omitempty"`    // a connection that acquired the lock is open

	// For PhaseReleasing:
	KeepUntil  clock.Instant `json:"keep_until,omitempty"` // the end of the minimum hold
	Reportable bool          `json:"revocable,omitempty"`  // a client may request the outcome

	// For PhaseLost:
	Cause  Cause `json:"cause,omitempty"`
	LostAt int64 `json:"lost_at,omitempty"` // Unix nanoseconds
}

// flushJournal returns once all changes made to the table so far have been written.
// Commands call it before they report a change to a client or act on it in the store.
func (l *Locker) flushJournal() {
	if l.cfg.Journal == nil {
		return
	}

	l.journalMu.Lock()
	defer l.journalMu.Unlock()

	for _, record := range l.table.takeDirtyRecords() {
		_ = l.cfg.Journal.Write(record) // the Journal logs the error and retries
	}
}

// writeRecord journals an acquiring claim.
func (l *Locker) writeRecord(c *claim) error {
	if l.cfg.Journal == nil {
		return nil
	}

	l.journalMu.Lock()
	defer l.journalMu.Unlock()

	return l.cfg.Journal.Write(l.table.record(c))
}

// recordLongerTTL journals a held claim's new TTL before it takes effect, if it is longer.
// The next process waits only for the recorded TTL before it releases the lock.
func (l *Locker) recordLongerTTL(c *claim, ttl time.Duration) error {
	if l.cfg.Journal == nil {
		return nil
	}

	l.journalMu.Lock()
	defer l.journalMu.Unlock()

	current := l.table.record(c)
	if current.Phase != PhaseDelivered || ttl <= current.TTL {
		return nil
	}

	longer := current
	longer.TTL = ttl
	err := l.cfg.Journal.Write(longer)
	if err != nil {
		_ = l.cfg.Journal.Write(current) // otherwise the Journal would retry the longer TTL
	}
	return err
}

// markDirtyLocked includes the claim in the next flushJournal.
func (t *table) markDirtyLocked(c *claim) {
	if t.cfg.Journal != nil && !c.leftToNextProcess {
		t.dirty = append(t.dirty, c)
	}
}

func (t *table) takeDirtyRecords() []Record {
	t.mu.Lock()
	defer t.mu.Unlock()

	var records []Record
	for _, c := range slices.Compact(t.dirty) {
		records = append(records, t.recordLocked(c))
	}
	t.dirty = nil
	return records
}

func (t *table) record(c *claim) Record {
	t.mu.Lock()
	defer t.mu.Unlock()

	return t.recordLocked(c)
}

func (t *table) recordLocked(c *claim) Record {
	if c.state == stateDone {
		return Record{Grant: Grant{ID: c.ID}, Phase: PhaseDone}
	}

	r := Record{Grant: c.Grant, At: t.cfg.Now(), Token: c.remote.Token()}
	r.Connected = c.state == stateHeld && c.held.connections > 0
	if c.Fence > 0 {
		r.AcquiredNS = c.AcquiredAt.UnixNano()
	}

	switch {
	case c.isLost():
		r.Phase = PhaseLost
		r.Cause = c.ended.loss.Cause
		r.LostAt = c.ended.loss.LostAt.UnixNano()
	case c.ended != nil:
		r.Phase = PhaseReleasing
		r.KeepUntil = c.GrantedAt.Add(c.MinHold)
		r.Reportable = c.ended.visibility != hidden
	case c.state == stateHeld && c.held.delivered:
		r.Phase = PhaseDelivered
	case c.Fence > 0:
		r.Phase = PhaseGranted
	default:
		r.Phase = PhaseAcquiring
	}
	return r
}
