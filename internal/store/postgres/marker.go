package postgres

import (
	"encoding/json"
	"time"
)

// standbyMemory is how long a standby still counts after it has disconnected. It can be promoted
// in that state, and without a replication slot the primary shows no trace of it.
const standbyMemory = 24 * time.Hour

// marker is what the sidecars of one key prefix have last seen of the primary. It is replicated
// with the locks, so a promoted standby has the marker of the old primary.
// It is stored as JSON in a row of lock_records: see markerSQL.
type marker struct {
	Timeline    int64        `json:"timeline"`
	Synchronous bool         `json:"synchronous,omitempty"`
	Period      microseconds `json:"period"` // the longest of any sidecar on this timeline

	HasStandby  bool         `json:"has_standby,omitempty"`
	StandbyLeft microseconds `json:"standby_left,omitempty"` // when HasStandby last became false

	PauseStart  microseconds `json:"pause_start,omitempty"`
	PauseLength microseconds `json:"pause_length,omitempty"`
}

// microseconds is a length of time, or a time on the server's clock.
type microseconds int64

func inMicroseconds(d time.Duration) microseconds { return microseconds(d.Microseconds()) }

func (m microseconds) duration() time.Duration { return time.Duration(m) * time.Microsecond }

// replication describes a primary at one moment.
type replication struct {
	now         microseconds
	timeline    int64
	promoted    microseconds // the timeline began no later than this
	synchronous bool
	hasStandby  bool
}

// decodeMarker returns the zero value, which proves nothing, for a missing or unreadable marker.
func decodeMarker(data []byte) (m marker) {
	if json.Unmarshal(data, &m) != nil {
		return marker{}
	}
	return m
}

func (m marker) encode() string {
	data, _ := json.Marshal(m) // the type always encodes
	return string(data)
}

// mayHaveLostLocks reports whether a server with this marker and timeline may lack confirmed
// writes. Each promotion starts a new timeline, and a server that was never promoted has the first.
//
// The promoted server's own synchronous_standby_names says nothing about the old primary, so only
// the marker can prove that replication was synchronous. It does not cover a skipped timeline.
//
// A loss goes unnoticed without a new timeline, as when standby.signal is deleted or a logical
// subscriber takes over. It also does if the promoted standby was not the synchronous one, or has
// not received the end of synchronous replication. Conversely, without a marker any timeline but
// the first counts as a loss, so the first use of a key prefix can pause.
func (m marker) mayHaveLostLocks(timeline int64) bool {
	wasSynchronous := m.Synchronous && timeline == m.Timeline+1
	return timeline != m.Timeline && timeline > 1 && !wasSynchronous
}

// updated returns the marker that a sidecar with the given period must store.
func (m marker) updated(r replication, period microseconds) marker {
	m.PauseStart = min(m.PauseStart, r.now) // the clock may have been set back
	if m.mayHaveLostLocks(r.timeline) {
		unfinished := m.PauseStart + m.PauseLength - r.promoted
		m.PauseStart = r.promoted
		m.PauseLength = max(period, m.Period, unfinished)
	}

	if m.Timeline != r.timeline {
		m.Period = 0
	}
	if m.HasStandby && !r.hasStandby {
		m.StandbyLeft = r.now
	}

	m.Timeline = r.timeline
	m.Synchronous = r.synchronous
	m.Period = max(m.Period, period)
	m.HasStandby = r.hasStandby
	return m
}

// pauseLeft returns how much longer a sidecar with the given period must grant no lock. Its own
// period counts too, because the failover may have lost the marker that had it.
// A longer period of the holder is unknown if the standby has received none of its writes.
func (m marker) pauseLeft(now, period microseconds) time.Duration {
	return max(0, m.PauseStart+max(m.PauseLength, period)-now).duration()
}

// mayLoseLocks reports whether the primary has an asynchronous standby, or recently had one.
// Only then is a validity capped. A longer lock can therefore outlast the pause if the primary
// shows no trace of the standby, as with log shipping.
func (m marker) mayLoseLocks(now microseconds) bool {
	return !m.Synchronous && (m.HasStandby || now < m.StandbyLeft+inMicroseconds(standbyMemory))
}
