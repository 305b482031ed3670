package store_test

import (
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
)

// These strings are in users' stores, and in the table of contributing/design.md.
func TestRecordsOfJobsKeepTheirFormat(t *testing.T) {
	tick := time.Date(2027, 1, 8, 10, 0, 0, 0, time.FixedZone("CET", 3600))
	attempt, err := store.AttemptKey("report", tick, 2)
	if err != nil {
		t.Fatal(err)
	}
	success := store.StoredSuccess{Success: store.Success{ID: "42", Fence: 7, Signal: "SIGTERM"}, Host: "web-0", KeepMS: 1000}
	keys := store.Key("report").SuccessKeys()

	for want, got := range map[string]string{
		"report@2027-01-08T09:00:00Z@attempt-2": string(attempt),
		"[at-most-once] cron @daily":            store.NoteOfAttempt(store.ScheduleNotePrefix + "@daily"),
		"#success-a:report":                     keys[0].Stored(),
		"#success-b:report":                     keys[1].Stored(),

		`{"id":"42","fence":7,"signal":"SIGTERM","host":"web-0","keep_ms":1000}`: success.Note(),
	} {
		if got != want {
			t.Errorf("stored text = %q, want %q", got, want)
		}
	}
}
