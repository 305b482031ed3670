package main

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/cli"
	"github.com/locksidecar/locksidecar/internal/store"
)

func TestOnlyARequestThatChangesALockMayHaveTakenEffect(t *testing.T) {
	for name, want := range map[string]bool{"watch": false, "status": false, "ls": false, "unlock": true} {
		var stderr strings.Builder
		cmd := &cobra.Command{Use: name}
		cmd.SetErr(&stderr)

		printError(cmd, &cli.UnreachableError{Sent: true, Err: io.ErrUnexpectedEOF})
		if got := strings.Contains(stderr.String(), "may have taken effect"); got != want {
			t.Errorf("%s prints %q", name, &stderr)
		}
	}
}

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
