package main

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/cli"
	"github.com/locksidecar/locksidecar/internal/store"
)

// latestRunTimeout bounds the search for a key's done records.
const latestRunTimeout = 3 * time.Second

func addIDFlag(cmd *cobra.Command) {
	cmd.Flags().String("id", "", "Act on the run with this `ID`, whose key is KEY@ID")
}

// keyWithID returns the key of the run that --id names, or else the given key.
func keyWithID(cmd *cobra.Command, key string) (string, error) {
	if !cmd.Flags().Changed("id") {
		return key, nil
	}

	run, err := store.RunKey(store.Key(key), cmd.Flag("id").Value.String())
	if err != nil {
		return "", exitErrorf(exitUsage, "invalid --id: %w", err)
	}
	return string(run), nil
}

// latestRunTable describes the key's latest done record, for runs that leave no last success. It
// reads only the first page of the store, and is empty if that proves that there is no record.
func latestRunTable(ctx context.Context, sidecar *cli.Client, key store.Key) cli.Table {
	const unfinished = "the scan of the store did not finish; locksidecar ls --done lists all runs"

	latest, complete := findLatestRun(ctx, sidecar, key)
	if latest == nil && complete {
		return nil
	}
	if latest == nil {
		return cli.Table{{"latest run", "unknown: " + unfinished}}
	}

	_, id, _ := latest.Key.SplitRun()
	t := cli.Table{{"latest run", cli.Printable(id)}}
	t.Add("run by", cli.Printable(latest.Holder.Pod))
	t.Add("run began", latest.Holder.Since.Format(time.RFC3339))
	t.Add("run note", cli.Printable(latest.Holder.Note))
	if !complete {
		t.Add("later runs", "unknown: "+unfinished)
	}
	return t
}

// findLatestRun returns the key's done record whose run began last, or nil.
func findLatestRun(ctx context.Context, sidecar *cli.Client, key store.Key) (latest *api.StoredLock, complete bool) {
	ctx, cancel := context.WithTimeout(ctx, latestRunTimeout)
	defer cancel()

	var page api.LockPage
	params := url.Values{"all": {"true"}, "cursor": {api.FirstCursor}, "prefix": {key.RunPrefix()}}
	if _, err := sidecar.Call(ctx, http.MethodGet, "/locks", params, &page); err != nil {
		return nil, false
	}

	for _, lock := range page.Locks {
		if isRunOf(key, lock) && (latest == nil || lock.Holder.Since.After(latest.Holder.Since.Time)) {
			latest = &lock
		}
	}
	return latest, page.Complete && page.NextCursor == ""
}

// isRunOf reports whether lock is a done record of the key, with a known start.
func isRunOf(key store.Key, lock api.StoredLock) bool {
	job, _, _ := lock.Key.SplitRun()
	return lock.LockInfo != nil && lock.Done && job == key && lock.Holder != nil && lock.Holder.Since != nil
}
