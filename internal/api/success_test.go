package api_test

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/locksidecar/locksidecar/internal/api"
)

func TestSignalInNote(t *testing.T) {
	for _, note := range []string{"", "cron @daily", "a; b", "after lunch; then"} {
		if got, signal := api.SplitSignal(note); got != note || signal != "" {
			t.Errorf("SplitSignal(%q) = %q, %q; want the note and no signal", note, got, signal)
		}

		stored := api.NoteWithSignal(note, "SIGTERM")
		if got, signal := api.SplitSignal(stored); got != note || signal != "SIGTERM" {
			t.Errorf("SplitSignal(%q) = %q, %q; want %q and SIGTERM", stored, got, signal, note)
		}
	}

	stored := api.NoteWithSignal(strings.Repeat("ü", api.MaxNoteLength), "SIGINT")
	if got := utf8.RuneCountInString(stored); got != api.MaxNoteLength {
		t.Errorf("the longest note has %d characters with a signal, want %d", got, api.MaxNoteLength)
	}
}
