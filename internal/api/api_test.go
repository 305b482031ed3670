package api

import (
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
)

func TestNewLockInfo(t *testing.T) {
	noon := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	tests := map[string]struct {
		stored store.LockInfo
		want   string
	}{
		"complete": {
			store.LockInfo{
				State:       store.LockHeld,
				Holder:      &store.Holder{Pod: "p", Since: noon, Note: "n"},
				ExpiresIn:   12345678 * time.Microsecond,
				QueueLength: 2,
			},
			`{"state":"held","holder":{"pod":"p","since":"2026-01-02T12:00:00.000Z","note":"n"},"expires_in_ms":12345,"queue_length":2}`,
		},
		"unknown holder": {
			store.LockInfo{State: store.LockHeld, ExpiresIn: time.Second},
			`{"state":"held","holder":null,"expires_in_ms":1000,"queue_length":0}`,
		},
		"control characters": {
			store.LockInfo{State: store.LockMinHold, Holder: &store.Holder{Pod: "a\n\x1b[2J", Note: "\u009b2J\xff\x7f"}},
			`{"state":"min_hold","holder":{"pod":"a��[2J","since":null,"note":"�2J��"},"expires_in_ms":0,"queue_length":0}`,
		},
		"unknown state": {
			store.LockInfo{},
			`{"state":"unknown","holder":null,"expires_in_ms":null,"queue_length":null}`,
		},
	}
	for name, test := range tests {
		if got := mustMarshal(t, NewLockInfo("k", test.stored)); string(got) != test.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, test.want)
		}
	}
}
