package main

import (
	"context"
	"net/http"
	"slices"

	"github.com/spf13/cobra"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/cli"
)

// printSeveralGrants is status for a key of which the sidecar has several grants. It fails
// if any of them is lost, because that may be the caller's.
func printSeveralGrants(ctx context.Context, cmd *cobra.Command, sidecar *cli.Client, key string) error {
	var holders api.Holders
	if _, err := sidecar.Call(ctx, http.MethodGet, "/holders/"+key, nil, &holders); err != nil {
		return err
	}

	var list struct{ Locks []api.Entry }
	if _, err := sidecar.Call(ctx, http.MethodGet, "/locks", nil, &list); err != nil {
		return err
	}
	entries := slices.DeleteFunc(list.Locks, func(e api.Entry) bool { return string(e.Key) != key })

	t := cli.Table{{"key", cli.Printable(key)}, {"state", cli.DisplayName(holders.State)}}
	for _, holder := range holders.Holders {
		t.Add("holder", describeHolder(holder))
	}
	t.Add("next", suggest(cmd, "status", key, "--fencing-token=N")+"  # shows one grant")
	t = append(t, nil, []string{"In this sidecar:"})
	t = append(t, cli.EntriesTable(entries)...)
	if err := t.Print(cmd.OutOrStdout()); err != nil {
		return err
	}

	switch {
	case slices.ContainsFunc(entries, func(e api.Entry) bool { return e.Lost != nil }):
		return exitErrorf(exitLost, "a grant of this sidecar was lost; identify yours with --owner or --fencing-token")
	case !slices.ContainsFunc(entries, func(e api.Entry) bool { return e.Held != nil }):
		return exitErrorf(exitNotAcquired, "this sidecar does not hold the lock")
	}
	return nil
}
