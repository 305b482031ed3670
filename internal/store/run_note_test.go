package store

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestNoteOfAttemptIsReversible(t *testing.T) {
	for _, note := range []string{"", "cron @daily", " indented"} {
		if got, isAttempt := SplitAttempt(NoteOfAttempt(note)); got != note || !isAttempt {
			t.Errorf("note of an attempt = %q, %v; want %q, true", got, isAttempt, note)
		}
		if got, isAttempt := SplitAttempt(note); got != note || isAttempt {
			t.Errorf("SplitAttempt(%q) = %q, %v; want it unchanged", note, got, isAttempt)
		}
	}

	if got := utf8.RuneCountInString(NoteOfAttempt(strings.Repeat("é", MaxNoteLength))); got != MaxNoteLength {
		t.Errorf("length of a long note = %d, want %d", got, MaxNoteLength)
	}
}

func TestSignalInNote(t *testing.T) {
	for _, note := range []string{"", "cron @daily", "a; b", "after lunch; then"} {
		if got, signal := SplitSignal(note); got != note || signal != "" {
			t.Errorf("SplitSignal(%q) = %q, %q; want the note and no signal", note, got, signal)
		}

		stored := NoteWithSignal(note, "SIGTERM")
		if got, signal := SplitSignal(stored); got != note || signal != "SIGTERM" {
			t.Errorf("SplitSignal(%q) = %q, %q; want %q and SIGTERM", stored, got, signal, note)
		}
	}

	stored := NoteWithSignal(strings.Repeat("ü", MaxNoteLength), "SIGINT")
	if got := utf8.RuneCountInString(stored); got != MaxNoteLength {
		t.Errorf("the longest note has %d characters with a signal, want %d", got, MaxNoteLength)
	}
}
