package store

import (
	"fmt"
	"regexp"
	"strings"
)

// The note is the only part of a done record that a client can set, so it says how the run ended.
// These markers are part of the stored format.
const (
	// attemptMarker starts the note of a done record that was stored before its work began, by
	// exec --at-most-once or for an attempt of a schedule.
	attemptMarker = "[at-most-once]"

	// Up to version 0.9.13, a job could succeed after a signal. Its note starts with "after SIGTERM".
	signalNotePrefix    = "after "
	signalNoteSeparator = "; "

	// ScheduleNotePrefix starts the default note of a tick's done record. The expression follows.
	ScheduleNotePrefix = "cron "
)

// MaxNoteLength is the maximum length of a note in characters.
const MaxNoteLength = 256

var signalName = regexp.MustCompile(`^SIG[A-Z0-9]{1,12}$`)

// TruncateNote returns the first [MaxNoteLength] characters of a note.
func TruncateNote(note string) string { return fmt.Sprintf("%.*s", MaxNoteLength, note) }

// NoteOfAttempt returns the note for a done record that proves only that its run has started.
func NoteOfAttempt(note string) string {
	if note != "" {
		note = " " + note
	}
	return TruncateNote(attemptMarker + note)
}

// SplitAttempt is the inverse of [NoteOfAttempt]. It returns any other note unchanged.
func SplitAttempt(stored string) (note string, isAttempt bool) {
	rest, marked := strings.CutPrefix(stored, attemptMarker)
	if !marked {
		return stored, false
	}
	return strings.TrimPrefix(rest, " "), true
}

// SplitSignal separates the signal from a stored note. The signal is empty if the note has none.
func SplitSignal(stored string) (note, signal string) {
	rest, marked := strings.CutPrefix(stored, signalNotePrefix)
	signal, note, _ = strings.Cut(rest, signalNoteSeparator)
	if !marked || !signalName.MatchString(signal) {
		return stored, ""
	}
	return note, signal
}
