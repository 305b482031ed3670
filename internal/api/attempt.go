package api

import (
	"strconv"
	"strings"
)

// AttemptID returns the run ID under which the key KEY@TICK has the record of its nth attempt.
// It is part of the stored format.
func AttemptID(n int) string { return "attempt-" + strconv.Itoa(n) }

// attemptMarker starts the note of a done record that was stored before its work began, by
// exec --at-most-once or for an attempt of a schedule. It is part of the stored format. The note is
// the only part of a record that a client can set, and that sidecars of all versions keep.
const attemptMarker = "[at-most-once]"

// NoteOfAttempt returns the note for a done record that proves only that its run has started.
func NoteOfAttempt(note string) string {
	if note != "" {
		note = " " + note
	}
	runes := []rune(attemptMarker + note)
	return string(runes[:min(len(runes), MaxNoteLength)])
}

// SplitAttempt is the inverse of [NoteOfAttempt]. It returns any other note unchanged.
func SplitAttempt(stored string) (note string, isAttempt bool) {
	rest, marked := strings.CutPrefix(stored, attemptMarker)
	if !marked {
		return stored, false
	}
	return strings.TrimPrefix(rest, " "), true
}

// IsAttempt reports whether the key has a done record whose run may be in progress, or have failed.
func (i LockInfo) IsAttempt() bool {
	if !i.Done || i.Holder == nil {
		return false
	}

	_, isAttempt := SplitAttempt(i.Holder.Note)
	return isAttempt
}
