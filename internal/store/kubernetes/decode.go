package kubernetes

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/record"
)

// maxIdentityBytes bounds the copy of another program's identity in a record.
const maxIdentityBytes = 512

// decode reads a Lease, which anyone may have written. The key is empty if the caller does not
// know it. The snapshot takes ownership of the Lease.
func (b *backend) decode(l *lease, key store.Key) (record.Snapshot, error) {
	version, err := l.version()
	if err != nil {
		return record.Snapshot{}, err
	}
	r, err := l.record(key)
	if err != nil {
		return record.Snapshot{}, err
	}
	if r.Key == "" || b.prefix.leaseName(r.Key) != l.Metadata.Name {
		return record.Snapshot{}, fmt.Errorf("%w: Lease %s belongs to no key of this prefix", store.ErrKeyConflict, l.Metadata.Name)
	}

	r.Holders = l.holders(r.Holders)
	r.Merge(l.arrivals())
	l.removeDecoded()
	return record.Snapshot{Record: r, Version: version, Native: l}, nil
}

func (l *lease) version() (int64, error) {
	version, err := strconv.ParseInt(l.Metadata.ResourceVersion, 10, 64)
	if err != nil || version <= 0 {
		return 0, &store.Error{Reason: store.ReasonBroken, Err: store.Public("the API server's resourceVersion is not a positive number")}
	}
	return version, nil
}

func (l *lease) record(key store.Key) (record.Record, error) {
	text, ok := l.Metadata.Annotations[recordAnnotation]
	if !ok {
		return record.Record{Key: key}, nil
	}
	return record.Decode([]byte(text), key)
}

func (l *lease) hasRecord() bool {
	_, ok := l.Metadata.Annotations[recordAnnotation]
	return ok
}

// arrivals returns the waiters that have joined since the last Swap.
func (l *lease) arrivals() (all []record.Arrival) {
	for name, text := range l.Metadata.Annotations {
		var a record.Arrival
		if strings.HasPrefix(name, joinAnnotation) && json.Unmarshal([]byte(text), &a) == nil {
			all = append(all, a)
		}
	}
	return all
}

// removeDecoded leaves what the next write must keep.
func (l *lease) removeDecoded() {
	l.Metadata.ManagedFields = nil // the server keeps them if a write has none
	maps.DeleteFunc(l.Metadata.Labels, func(name, _ string) bool { return strings.HasPrefix(name, notifyLabel) })
	maps.DeleteFunc(l.Metadata.Annotations, func(name, _ string) bool {
		return name == recordAnnotation || strings.HasPrefix(name, joinAnnotation)
	})
}

// holders returns who holds the Lease. The spec decides, because other programs change only
// the spec. If the record was removed or lost holders, the spec still blocks the lock until the
// real holders' grants have ended.
func (l *lease) holders(recorded []record.Holder) []record.Holder {
	identity := l.Spec.HolderIdentity
	switch {
	case identity == "":
		return nil
	case identity == identityOf(recorded) && !slices.ContainsFunc(recorded, isForeign):
		return recorded
	}

	if len(identity) > maxIdentityBytes {
		identity = digest(identity)
	}
	holder := record.Holder{Token: identity, Until: l.deadline(), Foreign: true}

	// A sidecar's own writes can move the time in managedFields. Only a renewal may restart the period.
	for _, h := range recorded {
		if h.Foreign && h.Token == identity && h.Until.For == holder.Until.For && h.Until.Wall == holder.Until.Wall {
			holder.Until = h.Until
		}
	}
	return []record.Holder{holder}
}

// deadline returns the end of the period in the spec. It takes the holder's clock from renewTime
// and the API server's from managedFields. Without either, only observation ends the period.
func (l *lease) deadline() record.Deadline {
	if l.Spec.LeaseDurationSeconds <= 0 {
		return record.Deadline{For: record.Forever}
	}

	length := time.Duration(l.Spec.LeaseDurationSeconds) * time.Second
	renewed, _ := time.Parse(time.RFC3339Nano, l.Spec.RenewTime) // zero if it is missing
	var stored time.Time
	for _, entry := range l.Metadata.ManagedFields {
		if _, renews := entry.Fields.Spec["f:renewTime"]; renews && entry.Time.After(stored) {
			stored = entry.Time
		}
	}

	return record.Deadline{
		For:    length.Microseconds(),
		Wall:   endOf(renewed, length),
		Latest: endOf(stored, length+time.Second), // the time is truncated to a second
	}
}

func endOf(start time.Time, length time.Duration) int64 {
	if start.Unix() <= 0 {
		return record.UnknownTime
	}
	return min(start.Add(length).UnixMicro(), record.UnknownTime)
}
