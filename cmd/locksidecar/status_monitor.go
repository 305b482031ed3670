package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/base/duration"
	"github.com/locksidecar/locksidecar/internal/cli"
	"github.com/locksidecar/locksidecar/internal/cron"
)

// maxFutureSuccess allows for the difference between two clocks that are set correctly.
const maxFutureSuccess = time.Minute

// monitorFlags make status check a job's last success instead of its lock.
var monitorFlags = []string{"succeeded-within", "cron"}

// expectation says when a job must have succeeded.
type expectation interface {
	// check returns nil if the success is recent enough.
	check(success api.Success, now time.Time) error

	// outlasts reports whether the success will expire while it is still recent enough.
	outlasts(success api.Success, now time.Time) bool
}

// parseExpectation needs one of monitorFlags, and flags that have passed checkGrace.
func parseExpectation(cmd *cobra.Command) (expectation, error) {
	if within := durationFlag(cmd, "succeeded-within"); within != nil {
		if *within <= 0 {
			return nil, exitErrorf(exitUsage, "--succeeded-within must be positive")
		}
		return maxAge(*within), nil
	}

	expression := cmd.Flag("cron").Value.String()
	schedule, err := cron.Parse(expression)
	if err != nil {
		return nil, exitErrorf(exitUsage, "invalid --cron %q: %w", expression, err)
	}
	return everyTick{schedule: schedule, grace: *durationFlag(cmd, "grace")}, nil
}

// checkGrace requires --cron and --grace together.
func checkGrace(cmd *cobra.Command, _ []string) error {
	grace := durationFlag(cmd, "grace")
	switch hasCron := cmd.Flags().Changed("cron"); {
	case hasCron && (grace == nil || *grace <= 0):
		return exitErrorf(exitUsage, "--cron needs a positive --grace, such as 1h: the longest time from a tick to the end of its run")
	case !hasCron && cmd.Flags().Changed("grace"):
		return exitErrorf(exitUsage, "--grace needs --cron, with the job's own expression")
	}
	return nil
}

// monitorJob implements status --succeeded-within and --cron.
func monitorJob(ctx context.Context, cmd *cobra.Command, sidecar *cli.Client, key string) error {
	expected, err := parseExpectation(cmd)
	if err != nil {
		return err
	}
	if format := outputFormat(cmd); format != outputText && format != outputJSON {
		return exitErrorf(exitUsage, "--succeeded-within and --cron support only --output text and json")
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

	now := time.Now()
	for _, warning := range monitorWarnings(expected, last.success, now) {
		cmd.PrintErrln("warning:", warning)
	}

	err = judgeSuccess(expected, last.success, now)
	if exitCode(err) == exitFailure && boolFlag(cmd, "quiet") {
		return exitSilently(exitFailure)
	}
	return err
}

// judgeSuccess returns the monitor's result. success is nil if none is recorded.
func judgeSuccess(expected expectation, success *api.Success, now time.Time) error {
	if success == nil {
		return exitErrorf(exitFailure, "no success is recorded; check the job's log, the key and the store's settings\n"+
			"exec records a success only with --cron, or with --id unless the lock is shared. It expires 32 days after the done record.")
	}

	// PostgreSQL and Leases never report a negative age, so the time is compared too.
	if lead := max(-duration.Millis(success.AgeMS), success.At.Sub(now)); lead > maxFutureSuccess {
		return futureSuccessError(lead)
	}
	return expected.check(*success, now)
}

func futureSuccessError(lead time.Duration) error {
	return exitErrorf(exitUnavailable, "the last success is %s in the future; check the clocks of the store, the job's hosts and this host",
		duration.Format(lead))
}

// monitorWarnings lists the reasons why the result may be wrong, now or later.
func monitorWarnings(expected expectation, success *api.Success, now time.Time) (warnings []string) {
	if success == nil {
		return nil
	}

	if success.OtherNamespace != "" {
		warnings = append(warnings, fmt.Sprintf("the last success was in the namespace %q; if each namespace must run the job, "+
			"give each its own key or LOCKSIDECAR_KEY_PREFIX", success.OtherNamespace))
	}
	if expected.outlasts(*success, now) {
		warnings = append(warnings, fmt.Sprintf("the last success expires in %s, and this check will then fail too early; "+
			"give the job's exec a --keep as long as the time between two runs", duration.Format(duration.Millis(success.ExpiresInMS))))
	}
	return warnings
}

// maxAge is the expectation of --succeeded-within.
type maxAge time.Duration

func (m maxAge) check(success api.Success, _ time.Time) error {
	if age := duration.Millis(success.AgeMS); age > time.Duration(m) {
		return exitErrorf(exitFailure, "the job has not succeeded within %s; its last success was %s ago; check the scheduler and the job's log",
			duration.Format(time.Duration(m)), duration.Format(age))
	}
	return nil
}

func (m maxAge) outlasts(success api.Success, _ time.Time) bool {
	return time.Duration(m) > duration.Millis(success.AgeMS+success.ExpiresInMS)
}

// everyTick is the expectation of --cron.
type everyTick struct {
	schedule *cron.Schedule
	grace    time.Duration
}

func (e everyTick) check(success api.Success, now time.Time) error {
	// A run with another kind of ID belongs to no later tick than that of its end.
	tick, isTick := tickOf(success)
	if !isTick {
		tick = success.At.Time
	}

	due, missed := e.schedule.Missed(tick, now, e.grace)
	switch {
	case missed && isTick && !e.schedule.Latest(tick).Equal(tick):
		return exitErrorf(exitFailure, "the tick %s has not succeeded, and the last success, %s, is no tick of --cron; "+
			"use the job's expression and time zone (CRON_TZ)", due.Format(time.RFC3339), tick.Format(time.RFC3339))
	case missed && success.At.Sub(tick) > e.grace: // as every run does whose scheduler uses another zone
		return exitErrorf(exitFailure, "the tick %s has not succeeded, and the last success ended %s after its own tick; "+
			"check that --cron has the scheduler's time zone (CRON_TZ) here and in the job, then --grace and the job's log",
			due.Format(time.RFC3339), duration.Format(success.At.Sub(tick)))
	case missed:
		return exitErrorf(exitFailure, "the tick %s has not succeeded within %s; check the scheduler and the job's log",
			due.Format(time.RFC3339), duration.Format(e.grace))
	case !isTick:
		return exitErrorf(exitUnavailable, "cannot tell whether the tick %s has succeeded, because the last success has the ID %q; "+
			"for a job that runs with exec --id, use --succeeded-within", due.Format(time.RFC3339), success.ID)
	case tick.Sub(now) > maxFutureSuccess:
		return futureSuccessError(tick.Sub(now))
	}
	return nil
}

func (e everyTick) outlasts(success api.Success, now time.Time) bool {
	tick, isTick := tickOf(success)
	expiry := now.Add(duration.Millis(success.ExpiresInMS))
	return isTick && e.schedule.Next(tick).Add(e.grace).After(expiry)
}

// tickOf returns the tick of a run of exec --cron, which is its ID.
func tickOf(success api.Success) (tick time.Time, ok bool) {
	tick, err := time.Parse(time.RFC3339, success.ID)
	return tick, err == nil
}
