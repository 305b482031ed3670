package main

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/cli"
	"github.com/locksidecar/locksidecar/internal/store"
)

const (
	// findRunsTimeout bounds the search for a key's runs.
	findRunsTimeout = 3 * time.Second

	// maxShownRuns limits a list of held runs. A queue of messages can have many.
	maxShownRuns = 5
)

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

// jobRuns is what the first page of the store's listing shows of a key's runs. Reading no further
// keeps the cost of status independent of the store's size.
type jobRuns struct {
	held       []api.StoredLock
	latest     *api.StoredLock // the done record whose run began last, or nil
	incomplete bool
}

func findRuns(ctx context.Context, sidecar *cli.Client, key store.Key) jobRuns {
	ctx, cancel := context.WithTimeout(ctx, findRunsTimeout)
	defer cancel()

	var page api.LockPage
	params := url.Values{"all": {"true"}, "cursor": {api.FirstCursor}, "prefix": {key.RunPrefix()}}
	if _, err := sidecar.Call(ctx, http.MethodGet, "/locks", params, &page); err != nil {
		return jobRuns{incomplete: true}
	}

	runs := jobRuns{incomplete: !page.Complete || page.NextCursor != ""}
	for _, lock := range page.Locks {
		job, _, _ := lock.Key.SplitRun()
		switch {
		case job != key || lock.LockInfo == nil:
		case lock.State != store.LockMinHold:
			runs.held = append(runs.held, lock)
		case lock.Holder == nil || lock.Holder.Since == nil:
		case runs.latest == nil || lock.Holder.Since.After(runs.latest.Holder.Since.Time):
			runs.latest = &lock
		}
	}
	return runs
}

// table is empty if the key has no runs. The latest done record is for runs that leave no last
// success, such as those of the client libraries.
func (r jobRuns) table(cmd *cobra.Command, withLatest bool) cli.Table {
	var t cli.Table
	for _, run := range r.held[:min(len(r.held), maxShownRuns)] {
		_, id, _ := run.Key.SplitRun()
		t.Add("held run", cli.Printable(id)+": "+cli.HolderTable(&cli.Problem{LockInfo: *run.LockInfo}).Inline())
	}
	if len(r.held) > maxShownRuns {
		t.Add("more held runs", strconv.Itoa(len(r.held)-maxShownRuns))
	}

	if withLatest && r.latest != nil {
		_, id, _ := r.latest.Key.SplitRun()
		t.Add("latest run", cli.Printable(id))
		if r.latest.IsAttempt() {
			t.Add("run state", cli.DescribeStoredState(*r.latest.LockInfo))
		}
		t.Add("run by", cli.Printable(r.latest.Holder.Pod))
		t.Add("run began", r.latest.Holder.Since.Format(time.RFC3339))
		t.Add("run note", cli.Printable(r.latest.Holder.Note))
	}
	if r.incomplete {
		t.Add("other runs", "unknown without a scan of the whole store; "+withEnvFile(cmd, "locksidecar ls --done")+" lists them")
	}
	return t
}
