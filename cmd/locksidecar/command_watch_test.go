package main

import (
	"testing"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/store"
)

func TestWatchCallsOnlyAnAvailableKeyFree(t *testing.T) {
	for want, holders := range map[string]api.Holders{
		"free":                           {},
		"unavailable: the restart guard": {Refusal: &api.Refusal{Detail: "the restart guard"}},
		"blocked by an open database transaction, session PID 7":   {Transaction: &api.Transaction{PID: 7}},
		"blocked by an open database transaction, session unknown": {Transaction: &api.Transaction{}},
	} {
		holders.State = store.LockFree
		if got := describeHolders(holders); got != want {
			t.Errorf("line = %q, want %q", got, want)
		}
	}
}
