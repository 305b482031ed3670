package examples

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/locksidecar/locksidecar/internal/testutil/postgrestest"
	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// A reader adds these lines to the script of "help lock".
func TestHelpExamplesReadTheTokenOfLock(t *testing.T) {
	t.Parallel()
	acquire, _, _ := strings.Cut(helpExample(t, "lock"), "\n")
	script := acquire + "\n"
	for _, command := range []string{"extend", "status", "unlock"} {
		for line := range strings.Lines(helpExample(t, command)) {
			if strings.Contains(line, "--fencing-token") {
				script += line
			}
		}
		verify.Contains(t, "the script", script, "locksidecar "+command)
	}

	sidecar := sidecartest.Start(t)
	start(t, sidecar, "sh", "-euc", script).WantExit(0)
	sidecar.Must(404, "GET", "/locks/nightly-report", "")
}

// saveProgram saves an executable shell script in the terminal's directory.
func (term *terminal) saveProgram(name, code string) {
	term.t.Helper()
	term.must(os.Rename(writeScript(term.t, name, shebang+code), filepath.Join(term.dir, name)))
}

func startFrameworkScheduler(t *testing.T, r *reader) {
	printed := r.next("sh")
	term := newTerminal(t, sidecartest.Start(t))
	term.run(`export PATH="$PWD:$PATH"`)

	// No test can wait for the next minute, so the long task gets the ID of an earlier one.
	const cron = "--cron '* * * * *'"
	verify.Contains(t, "the command", printed, cron)
	term.saveProgram("php", `(until [ -e finish ]; do sleep 0.05; done; echo task finished) & echo task started`)
	earlier := term.start(strings.Replace(printed, cron, "--id 2000-01-01T00:00:00Z", 1))
	earlier.Await("task started")

	term.saveProgram("php", "exit 3")
	term.start(printed).WantExit(3)

	// Two hosts start the scheduler. The second runs it only if another minute has begun.
	term.saveProgram("php", `echo "$* $LOCK_RUN_ID"`)
	first := term.start(printed).WantExit(0, "artisan schedule:run").Stdout.String()
	second := term.start(printed)
	if code := second.WaitExit(); code != 0 && code != exitLateSkip {
		t.Errorf("exit code of the second host = %d, want 0, or %d late in the minute", code, exitLateSkip)
	}
	if second.Stdout.String() == first {
		t.Errorf("both hosts printed %q, want one run for each minute", first)
	}

	term.save("finish", "")
	earlier.WantExit(0, "task finished")
}

func backUpOnlyThePrimary(t *testing.T, r *reader) {
	primary := postgrestest.Start(t)
	replica := primary.StartStandby(postgrestest.Asynchronous)
	term := newTerminal(t, sidecartest.Start(t))
	term.save("job", r.next("sh"))
	term.saveProgram("backup.sh", `echo "backing up"; exit $RESULT`)
	startJob := func(server *postgrestest.Server, result int) *sidecartest.Process {
		return term.start(fmt.Sprintf("%s RESULT=%d sh job", psqlVariables(t, server), result))
	}

	verify.Equal(t, "output on the replica", startJob(replica, 0).WantExit(0).Stdout.String(), "")
	startJob(primary, 3).WantExit(3, "backing up")

	const psqlCannotConnect = 2
	replica.Kill()
	startJob(replica, 0).WantExit(psqlCannotConnect)
	verify.Contains(t, "the response before a backup", term.sidecar.Must(200, "GET", "/last-success/backup", ""), `"last_success":null`)

	startJob(primary, 0).WantExit(0, "backing up")
	verify.Contains(t, "the response after the backup", term.sidecar.Must(200, "GET", "/last-success/backup", ""), `T03:00:00Z"`)
}

// psqlVariables returns the assignments with which psql connects to a server.
func psqlVariables(t *testing.T, server *postgrestest.Server) string {
	config, err := pgx.ParseConfig(server.URL())
	verify.NoError(t, err)
	return fmt.Sprintf("PGHOST=%s PGPORT=%d PGUSER=%s PGPASSWORD=%s PGDATABASE=%s",
		config.Host, config.Port, config.User, shellQuote(config.Password), config.Database)
}

func runCronJobWithCurl(t *testing.T, r *reader) {
	// Cron ends the command at a % without a backslash, and removes that backslash.
	command := strings.SplitN(r.next("crontab"), " ", 6)[5]
	verify.Equal(t, "escaped percent signs", strings.Count(command, `\%`), strings.Count(command, "%"))
	command = strings.ReplaceAll(command, `\%`, "%")

	sidecar := sidecartest.Start(t)
	wait := findAll(t, recipesPage, "replace `wait=1m` with `(.*?)`")[0][1]
	once := strings.Replace(pointAt(sidecar, findBlock(t, recipesPage, "lock_id=")), "wait=1m", wait, 1)
	startReplica := func(now, work string) *sidecartest.Process {
		term := newTerminal(t, sidecar)
		term.saveProgram("once", once)
		term.saveProgram("report.sh", work)
		term.saveProgram("date", fmt.Sprintf(`exec /bin/date -d %s "$@"`, now))
		return term.start(`PATH="$PWD:$PATH"` + "\n" + command)
	}

	fail := filepath.Join(t.TempDir(), "fail")
	first := startReplica("2027-01-08T03:00:00Z", fmt.Sprintf("echo working; until [ -e %s ]; do sleep 0.05; done; exit 3", shellQuote(fail)))
	first.Await("working")
	second := startReplica("2027-01-08T03:00:01Z", "echo working")
	awaitWaiting(t, sidecar)
	verify.NoError(t, os.WriteFile(fail, nil, 0o600))
	first.WantExit(3)
	second.WantExit(0, "working")

	third := startReplica("2027-01-08T03:01:00Z", "echo working")
	verify.Equal(t, "output after the success", third.WantExit(0).Stdout.String(), "")
	startReplica("2027-01-09T03:00:00Z", "echo working").WantExit(0, "working")

	// A killed replica keeps the lock until max_hold.
	once = strings.Replace(once, "max_hold=10m", "max_hold=5s", 1)
	killed := startReplica("2027-01-10T03:00:00Z", "echo working; sleep 60")
	killed.Await("working")
	killed.SignalGroup(syscall.SIGKILL)
	startReplica("2027-01-10T03:00:01Z", "echo working").WantExit(0, "working")
}

func exportSinceLastSuccess(t *testing.T, r *reader) {
	printed := r.next("sh")
	direct := findAll(t, recipesPage, "`status` needs its own `(.*?)`")[0][1]
	for name, flag := range map[string]string{"sidecar": "", "direct": strings.Replace(direct, "/etc/", "", 1)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			redis := redistest.Start(t)
			term := newTerminal(t, startOnRedis(t, redis))
			term.saveProgram(settingsFile, strings.Join(sidecartest.Variables([]string{"REDIS_ADDRS=" + redis.Addr()}), "\n"))
			term.saveProgram("job", strings.Replace(printed, "locksidecar status", "locksidecar status "+flag, 1))
			term.saveProgram("export.sh", `echo "from $1 to $2"; exit $RESULT`)

			// Each run has a daily schedule whose latest tick was some hours ago.
			now := time.Now().UTC().Truncate(time.Minute)
			run := func(hoursAgo time.Duration, result int, since string) (id string) {
				tick := now.Add(-hoursAgo * time.Hour)
				id = tick.Format(time.RFC3339)
				command := fmt.Sprintf("RESULT=%d locksidecar exec %s --cron 'CRON_TZ=UTC %d %d * * *' export -- ./job", result, flag, tick.Minute(), tick.Hour())
				term.start(command).WantExit(result, "from "+since+" to "+id)
				return id
			}

			first := run(4, 0, "1970-01-01T00:00:00Z")
			run(3, 3, first)
			third := run(2, 0, first)
			run(1, 0, third)

			// A last success that cannot be read must not look like a first run.
			wantFailure := func(when string) {
				job := term.start("LOCK_KEY=export ./job")
				if code := job.WaitExit(); code == 0 || job.Stdout.String() != "" {
					t.Errorf("%s: exit code = %d, output = %q, want a failure without an export", when, code, job.Stdout.String())
				}
			}
			redis.Kill()
			wantFailure("without the store")
			if flag == "" {
				term.sidecar.Kill()
				wantFailure("without the sidecar")
			}
		})
	}
}

// Bash ignores SIGQUIT, and continues after SIGINT if its command has handled that signal.
func TestStoppedOnceRecordsNoSuccess(t *testing.T) {
	const name = "recipes.md/Run once with curl"
	const work = `trap 'exit 0' TERM INT QUIT; echo working; while :; do sleep 0.05; done`
	once := map[string]wrapper{name: manualWrappers(t)[name]}

	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGQUIT} {
		forEachWrapper(t, once, signal.String(), func(t *testing.T, w wrapper, shell []string) {
			sidecar := sidecartest.Start(t)
			script := w.start(t, sidecar, shell, work)
			script.Await("working")
			script.SignalGroup(signal)
			if script.WaitExit() == 0 {
				t.Error("exit code = 0, want a failure")
			}

			sidecar.Must(200, "DELETE", "/locks?all=true", "") // as release-on-exit or max_hold would
			w.start(t, sidecar, shell, "echo second delivery").WantExit(0, "second delivery")
		})
	}
}
