package record

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/locksidecar/locksidecar/internal/store"
)

// FormatVersion is the version of an encoded record. It rises with any change that an earlier
// release must not ignore, and that release then leaves the record alone.
const FormatVersion = 1

// Bounds that keep all arithmetic on a record from overflowing.
const (
	maxLength      = 1 << 52 // microseconds; over a century
	maxTime        = 1 << 61
	maxUnlisted    = 1 << 24
	maxProcessName = 32
)

type encoded struct {
	Version int `json:"v"`
	*Record
}

// Encode returns the stored form of a record: one line of JSON.
func Encode(r *Record) []byte {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(encoded{FormatVersion, r}) // the type always encodes
	return bytes.TrimSpace(text.Bytes())
}

// Decode reads the record of a key, or of any key if that is empty. The data is untrusted. The
// error wraps store.ErrKeyConflict.
func Decode(data []byte, key store.Key) (Record, error) {
	var r Record
	stored := encoded{Record: &r}
	err := json.Unmarshal(data, &stored)

	switch {
	case stored.Version > FormatVersion:
		err = unreadable(fmt.Errorf("it has format %d, and this release reads format %d", stored.Version, FormatVersion))
	case err != nil || stored.Version != FormatVersion:
		err = unreadable(errors.New("it is not a lock record")) // the JSON error could quote a token
	case key != "" && r.Key != key:
		err = unreadable(errors.New("it belongs to another key"))
	default:
		err = r.Validate()
	}
	if err != nil {
		return Record{Key: key}, err
	}
	return r, nil
}

func unreadable(cause error) error { return fmt.Errorf("%w: %v", store.ErrKeyConflict, cause) }

// Validate checks that the rules can be applied to a record. The error wraps
// store.ErrKeyConflict.
func (r *Record) Validate() error {
	if part := r.invalidPart(); part != "" {
		return unreadable(errors.New("its record has an invalid " + part))
	}
	return nil
}

func (r *Record) invalidPart() string {
	if _, err := store.ParseKey(string(r.Key)); err != nil && !r.Key.IsSuccessKey() {
		return "key"
	}
	if r.Fence < 0 || r.Fence > store.MaxFence {
		return "fencing token"
	}
	if !validTime(r.Seq) || !validTime(r.Written) || !r.Watched.valid() {
		return "time"
	}

	tokens := make(map[string]bool)
	for _, h := range r.Holders {
		if !h.valid(r.Fence) || tokens[h.Token] || h.Until.For == Forever && len(r.Holders) > 1 {
			return "holder"
		}
		tokens[h.Token] = true
	}
	for _, h := range r.Former {
		if !h.valid(r.Fence) || h.Fence == 0 {
			return "former holder"
		}
	}
	for _, w := range r.Queue {
		if !w.valid() || tokens[w.Token] {
			return "waiter"
		}
		tokens[w.Token] = true
	}
	for process, until := range r.Alive {
		if !validProcess(process) || !until.valid() {
			return "process"
		}
	}
	for _, count := range r.Unlisted {
		if count < 0 || count > maxUnlisted {
			return "number of waiters"
		}
	}
	return ""
}

func (h Holder) valid(highest store.Fence) bool {
	validState := h.Ended == "" || !h.Offer && (h.Ended == store.LockBroken || h.Ended == store.LockMinHold)
	validPeriod := h.Until.For == Forever || h.Until.For > 0 && h.Until.valid()
	return validState && validPeriod && h.Token != "" && (h.Process == "" || validProcess(h.Process)) &&
		validLimit(h.Limit) && h.Fence >= 0 && h.Fence <= highest && validTime(h.Since)
}

func (w Waiter) valid() bool {
	return w.Token != "" && validProcess(w.Process) && validLimit(w.Limit) && w.Ticket > 0 && validTime(w.Ticket)
}

func (d Deadline) valid() bool {
	return d.For >= 0 && d.For <= maxLength && validTime(d.End) && validTime(d.Latest) && validTime(d.Wall)
}

func validTime(t int64) bool { return t >= 0 && t <= maxTime }

func validLimit(l store.Limit) bool { return l >= store.Exclusive && l <= store.Shared }

// validProcess accepts only names that a backend can use in a label or a channel.
func validProcess(name string) bool {
	invalid := func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') }
	return name != "" && len(name) <= maxProcessName && !strings.ContainsFunc(name, invalid)
}
