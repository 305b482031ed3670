package main

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/base/duration"
	"github.com/locksidecar/locksidecar/internal/cli"
)

// maxFutureSuccess allows for the difference between two clocks that are set correctly.
const maxFutureSuccess = time.Minute

var (
	errNoLastSuccessRoute = errors.New("the sidecar is older than version 0.5.0; upgrade it, or use --direct")
	errStoreNotRead       = errors.New("the store could not be read")
)

// lastSuccess is the result of reading a job's last success.
type lastSuccess struct {
	success *api.Success // nil if none is recorded, or after an error
	err     error
}

func readLastSuccess(ctx context.Context, sidecar *cli.Client, key string) lastSuccess {
	var status api.JobStatus
	_, err := sidecar.Call(ctx, http.MethodGet, api.LastSuccessPath+key, nil, &status)
	if cli.Code(err) == "not_found" {
		err = errNoLastSuccessRoute
	}
	if err != nil {
		return lastSuccess{err: err}
	}
	return lastSuccess{success: status.LastSuccess}
}

// table is empty if no success is recorded, because most keys are not jobs.
func (l lastSuccess) table() cli.Table {
	var t cli.Table
	if l.err != nil {
		t.Add("last success", "unknown: "+cli.Printable(l.err.Error()))
	}
	if l.success == nil {
		return t
	}

	age := duration.Format(max(0, duration.Millis(l.success.AgeMS)))
	t.Add("last success", cli.Printable(l.success.ID))
	t.Add("succeeded at", l.success.At.Format(time.RFC3339)+" ("+age+" ago)")
	t.Add("succeeded on", cli.Printable(l.success.Host))
	if l.success.Signal != "" {
		t.Add("succeeded after", cli.Printable(l.success.Signal)+", so check that its work is complete")
	}
	return t
}

// addTo adds last_success to a JSON object, or last_success_error if that is unknown.
func (l lastSuccess) addTo(object json.RawMessage) json.RawMessage {
	var member any = api.JobStatus{LastSuccess: l.success}
	if l.err != nil {
		member = map[string]string{"last_success_error": l.err.Error()}
	}

	added, _ := json.Marshal(member) // cannot fail for these types
	return joinObjects(object, added)
}

// checkLastSuccess implements status --succeeded-within.
func checkLastSuccess(ctx context.Context, cmd *cobra.Command, sidecar *cli.Client, key string, within time.Duration) error {
	switch format := outputFormat(cmd); {
	case within <= 0:
		return exitErrorf(exitUsage, "--succeeded-within must be positive")
	case format != outputText && format != outputJSON:
		return exitErrorf(exitUsage, "--succeeded-within supports only the output formats text and json")
	}

	last := readLastSuccess(ctx, sidecar, key)
	if last.err != nil && exitCode(last.err) == exitFailure {
		// Exit code 1 means that the job has not succeeded.
		return exitErrorf(exitUnavailable, "cannot read the last success: %w", last.err)
	}
	if last.err != nil {
		return last.err
	}

	table := append(cli.Table{{"key", cli.Printable(key)}}, last.table()...)
	if last.success == nil {
		table.Add("last success", "none recorded")
	}
	if err := printResponse(cmd, last.addTo([]byte("{}")), table); err != nil {
		return err
	}

	err := checkAge(last.success, within)
	if exitCode(err) == exitFailure && boolFlag(cmd, "quiet") {
		return exitSilently(exitFailure)
	}
	return err
}

func checkAge(success *api.Success, within time.Duration) error {
	if success == nil {
		return exitErrorf(exitFailure, "no success is recorded; check the job's log, the key and the store's settings\n"+
			"exec records a success only with --cron, or with --id unless the lock is shared.")
	}

	switch age := duration.Millis(success.AgeMS); {
	case age < -maxFutureSuccess:
		return exitErrorf(exitUnavailable, "the last success is %s in the future; check the clocks of the store and the sidecars", duration.Format(-age))
	case age > within:
		return exitErrorf(exitFailure, "the job has not succeeded within %s; its last success was %s ago; check the scheduler and the job's log",
			duration.Format(within), duration.Format(age))
	}
	return nil
}
