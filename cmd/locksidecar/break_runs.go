package main

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/locksidecar/locksidecar/internal/cli"
	"github.com/locksidecar/locksidecar/internal/job"
	"github.com/locksidecar/locksidecar/internal/store"
)

// exec --id and --cron hold KEY@ID as well as KEY. Either of them blocks the job. Nothing in the
// store leads from KEY to KEY@ID, so break scans for the runs.

const (
	runScanTimeout  = 5 * time.Second
	listRunsCommand = "locksidecar ls --direct"
)

// heldRun is a grant of KEY@ID that is not a done record.
type heldRun struct {
	key   store.Key
	grant store.Grant
}

// settleRuns frees the runs of the dead holders of the key, and names the other held runs. It
// reports on stderr, and does not change the command's result, which is about the key itself.
func (b breaker) settleRuns(cmd *cobra.Command, dead []store.Grant) {
	if cmd.Flags().Changed("id") {
		return // a run has no runs
	}

	runs, err := b.findHeldRuns()
	if err != nil {
		cmd.PrintErrf("warning: if this key is a job, one of its runs may still be held, because the scan of the store did not finish; "+
			"to list the runs, run: %s\n", withEnvFile(cmd, listRunsCommand))
		// The scan may have missed a second match, which would make the first one doubtful.
		dead = nil
	}

	for _, holder := range dead {
		if i, ok := runOfHolder(runs, holder); ok && b.freeRun(cmd, runs[i]) {
			runs = slices.Delete(runs, i, i+1)
		}
	}

	for _, run := range runs[:min(len(runs), maxShownRuns)] {
		_, id, _ := run.key.SplitRun()
		cmd.PrintErrf("warning: the run %s is still held\n%s\nIf that holder has exited, run: %s\n",
			cli.Printable(id), describeGrants([]store.Grant{run.grant}), suggest(cmd, "break", string(b.key), "--id="+id, "--dead"))
	}
	if len(runs) > maxShownRuns {
		cmd.PrintErrf("warning: %d more runs are held; to list them, run: %s\n", len(runs)-maxShownRuns, withEnvFile(cmd, listRunsCommand))
	}
}

// freeRun reports whether the run's grant has ended.
func (b breaker) freeRun(cmd *cobra.Command, run heldRun) bool {
	b.key = run.key
	err := b.revoke(run.grant)
	if err == nil {
		cmd.PrintErrf("also freed %s, which the same process held\n", cli.Printable(run.key))
	}
	return err == nil || store.IsLoss(err)
}

// runOfHolder returns the index of the run that the holder of KEY had acquired before it.
// Containers can have the same name and process ID, so the holder must also have the run's own
// note. A start that has taken over that run is younger. The note of a long ID is truncated, so
// there must be only one match.
func runOfHolder(runs []heldRun, holder store.Grant) (index int, ok bool) {
	if holder.Holder == nil || holder.Token.PID() == 0 {
		return 0, false
	}

	matches := 0
	for i, run := range runs {
		_, id, _ := run.key.SplitRun()
		if holder.Holder.Note != job.DefaultKeyNote(id) {
			continue
		}

		other := run.grant.Holder
		sameProcess := other != nil && other.Pod == holder.Holder.Pod && run.grant.Token.PID() == holder.Token.PID()
		if sameProcess && !other.Since.IsZero() && !other.Since.After(holder.Holder.Since) {
			index = i
			matches++
		}
	}
	return index, matches == 1
}

// findHeldRuns returns what it has found so far if it fails.
func (b breaker) findHeldRuns() (runs []heldRun, _ error) {
	deadline := time.Now().Add(runScanTimeout)
	seen := make(map[store.Key]bool)

	for cursor := ""; time.Now().Before(deadline); {
		page, err := b.scan(cursor)
		if err != nil {
			return runs, err
		}

		for _, key := range page.Keys {
			jobKey, _, _ := key.SplitRun()
			if _, done := page.MinHolds[key]; jobKey != b.key || done || seen[key] {
				continue
			}
			if time.Now().After(deadline) {
				return runs, context.DeadlineExceeded
			}
			seen[key] = true

			grants, err := b.holders(key)
			if err != nil {
				return runs, err
			}
			if len(grants) == 1 && grants[0].State != store.LockMinHold {
				runs = append(runs, heldRun{key: key, grant: grants[0]})
			}
		}

		cursor = page.Next
		if cursor == "" {
			return runs, nil
		}
	}
	return runs, context.DeadlineExceeded
}

func (b breaker) scan(cursor string) (store.KeyPage, error) {
	ctx, cancel := context.WithTimeout(context.Background(), b.timeout)
	defer cancel()
	return b.store.Scan(ctx, cursor)
}
