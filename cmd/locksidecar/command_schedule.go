package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/base/duration"
	"github.com/locksidecar/locksidecar/internal/job"
	"github.com/locksidecar/locksidecar/internal/sidecar"
)

const scheduleHelp = `Run CMD once for each tick of a cron expression, however many replicas run this
command. EXPRESSION has five fields, or is a name such as @daily or '@every 5m'.
It is in UTC unless it starts with CRON_TZ=ZONE; see docs/expressions.md.

CMD runs as under exec --cron, and gets the tick in LOCK_RUN_ID. It runs without
a shell, so put a pipe, a redirection or $(date) in a script, or in single quotes:

    locksidecar schedule backup 'CRON_TZ=UTC 0 3 * * *' -- \
      bash -o pipefail -ec 'pg_dump shop | gzip >shop.tmp || exit; mv shop.tmp shop-$(date +%F).gz'

Between runs, SIGTERM ends the schedule with exit code 0. During a run, SIGTERM,
SIGINT, SIGHUP, SIGQUIT, SIGUSR1 and SIGUSR2 are forwarded to CMD, and the
schedule ends as exec would.

docs/before-production.md has the rules for CMD, and docs/guides/schedule.md says
when a tick runs or is retried.`

func scheduleCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "schedule [flags] KEY EXPRESSION -- CMD [ARG...]",
		Short: "Run a command on a schedule, on one of several replicas",
		Long:  scheduleHelp,
		Example: `  locksidecar schedule nightly-report 'CRON_TZ=Europe/Berlin 0 3 * * *' -- ./report.sh
  LOCKSIDECAR_REDIS_ADDRS=redis:6379 locksidecar schedule --direct \
    cleanup '@every 5m' -- ./cleanup.sh`,
		DisableFlagsInUseLine: true,
		Args: func(cmd *cobra.Command, args []string) error {
			if cmd.ArgsLenAtDash() != 2 || len(args) < 3 {
				return errors.New("expected KEY EXPRESSION -- CMD, with the expression in quotes, for example: " +
					"locksidecar schedule nightly-report 'CRON_TZ=UTC 0 3 * * *' -- ./report.sh")
			}
			return nil
		},
		RunE: runSchedule,
	}

	flags := cmd.Flags()
	flags.Int("attempts", api.DefaultAttempts, "Start a tick at most `N` times (1 to 10) on all replicas together, counting crashes")
	flags.Var(newDurationValue(""), "retry-delay", "The least time between the first two starts; it then doubles (default 10s)")
	flags.Var(newDurationValue(""), "max-delay", "Drop a tick that cannot start within DURATION (default: it can start until the next tick)")
	flags.Var(newDurationValue(duration.Format(defaultBackgroundWait)), "background-wait", "Time for CMD's background processes to finish after CMD has exited")
	flags.BoolP("verbose", "v", false, "Report the next tick, waiting, skips and runs on stderr")
	flags.Bool("direct", false, "Connect to the store directly, without a sidecar")
	addHoldFlags(cmd)
	addClientFlags(cmd)
	return cmd
}

func runSchedule(cmd *cobra.Command, args []string) error {
	attempts, _ := cmd.Flags().GetInt("attempts")
	options := job.Options{
		Key:            args[0],
		Cron:           &args[1],
		Command:        args[2:],
		Parameters:     requestParameters(cmd),
		Build:          sidecar.Build(readBuildInfo()),
		MaxDelay:       durationFlag(cmd, "max-delay"),
		Attempts:       attempts,
		RetryDelay:     durationFlag(cmd, "retry-delay"),
		BreakCommand:   func(flags ...string) string { return suggest(cmd, "break", args[0], flags...) },
		BackgroundWait: *durationFlag(cmd, "background-wait"),
		AllowDaemons:   true,
		Verbose:        boolFlag(cmd, "verbose"),
	}
	if !boolFlag(cmd, "direct") {
		var err error
		options.Sidecar, err = newClient(cmd)
		if err != nil {
			return err
		}
	}
	return withExecExitCode(cmd, job.Schedule(context.Background(), options))
}
