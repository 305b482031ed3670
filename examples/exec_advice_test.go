package examples

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/locksidecar/locksidecar/internal/testutil/postgrestest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

const (
	execPage  = "docs/guides/exec.md"
	rulesPage = "docs/before-production.md"
)

// A pod of migration.yaml is deleted while the server works for it, and the next pod repeats the
// migration. The rows with 200 invoices show why each piece of advice is needed.
func TestAdviceForSQL(t *testing.T) {
	advised := findAll(t, rulesPage, "`(psql .*?-f) FILE`")[0][1]
	const (
		slowStatement = "CREATE TRIGGER slow AFTER INSERT ON invoices EXECUTE FUNCTION pause();"
		slowCommit    = "CREATE CONSTRAINT TRIGGER slow AFTER INSERT ON invoices INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION pause();"
		unique        = "ALTER TABLE invoices ADD UNIQUE (id);"
	)

	for name, tt := range map[string]struct {
		psql, schema string
		exitCode     int
		invoices     string
	}{
		"no transaction":                   {"psql -f", slowStatement, 0, "200"},
		"one transaction":                  {advised, slowStatement, 0, "100"},
		"slow commit without a constraint": {advised, slowCommit, 0, "200"},
		"slow commit with a constraint":    {advised, slowCommit + unique, 3, "100"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server, sidecar := postgrestest.Start(t), sidecartest.Start(t)
			db, err := pgx.Connect(t.Context(), server.URL())
			if err != nil {
				t.Fatal(err)
			}

			// pause waits until db is closed.
			_, err = db.Exec(t.Context(), `CREATE TABLE orders AS SELECT generate_series(1, 100) id; CREATE TABLE invoices (id int);
				CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN NULL; END';
				SELECT pg_advisory_lock(1);`+tt.schema)
			verify.NoError(t, err)

			file := writeScript(t, "up.sql", "INSERT INTO invoices SELECT id FROM orders o WHERE NOT EXISTS (SELECT FROM invoices WHERE id = o.id);")
			work := fmt.Sprintf("%s %s %s", tt.psql, shellQuote(file), shellQuote(server.ClientURL(postgrestest.Role, postgrestest.Database)))
			migration := manifestScripts(t)["kubernetes/migration.yaml"].withWork(t, work)
			startPod := func() *sidecartest.Process { return migration.start(t, sidecar, []string{"sh"}) }

			deleted := startPod()
			server.Await("SELECT count(*) = 1 FROM pg_locks WHERE NOT granted")
			deleted.Signal(syscall.SIGTERM)
			next := startPod()
			server.Await("SELECT count(*) = 2 FROM pg_locks WHERE NOT granted")
			verify.NoError(t, db.Close(t.Context()))

			next.WantExit(tt.exitCode)
			server.Await("SELECT count(*) = 0 FROM pg_stat_activity WHERE application_name = 'psql'")
			verify.Equal(t, "invoices for 100 orders", server.Exec("SELECT count(*) FROM invoices"), tt.invoices)
			startPod().WantExit(0, "INSERT 0 0")
		})
	}
}

// The first upload of a backup fails, so the Job starts another pod. A third pod is a duplicate start.
func TestAdviceForInitContainer(t *testing.T) {
	for name, tt := range map[string]struct{ initCommand, uploaded string }{
		"run ID in both containers":         {"locksidecar exec --id 1 dump --", ""},
		"run ID only in the last container": {"locksidecar exec dump --", "second"},
		"no lock in the init container":     {"", "second"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			sidecar, bucket := sidecartest.Start(t), filepath.Join(t.TempDir(), "mount", "bucket")

			// Each start has a new directory, like an emptyDir.
			startPod := func(name string) *sidecartest.Process {
				code := fmt.Sprintf("%s touch %s\nlocksidecar exec --id 1 upload -- cp -r . %s", tt.initCommand, name, shellQuote(bucket))
				return printedScript{options: []string{"-ec"}, code: code}.start(t, sidecar, []string{"sh"})
			}

			startPod("first").WantExit(1)
			verify.NoError(t, os.MkdirAll(bucket, 0o700))
			startPod("second").WantExit(0)
			startPod("third").WantExit(0, "skipped")

			uploaded := start(t, sidecar, "ls", bucket).WantExit(0).Stdout.String()
			verify.Equal(t, "uploaded dumps", strings.TrimSpace(uploaded), tt.uploaded)
		})
	}
}

func TestAdviceForCleanup(t *testing.T) {
	traps := "cleanup() { echo cleaned; }\n" + findAll(t, execPage, "clean up with `(.*?)`")[0][1]
	job := manifestScripts(t)["kubernetes/cronjob.yaml"]

	for _, shell := range shells {
		t.Run(shell[0], func(t *testing.T) {
			t.Parallel()
			sidecar := sidecartest.Start(t)

			// The step exits 0 at SIGTERM, so set -e alone would not fail the job.
			const step = `sh -c 'trap "exit 0" TERM; echo step begins; while :; do sleep 0.05; done'`
			stopped := job.withWork(t, traps+"\n"+step).start(t, sidecar, shell)
			stopped.Await("step begins")
			stopped.Signal(syscall.SIGTERM)
			stopped.WantExit(1, "cleaned")

			job.withWork(t, traps+"\necho repeated").start(t, sidecar, shell).WantExit(0, "repeated\ncleaned")
		})
	}
}

// timeout, or the end of the lock, can send the job a second signal.
func TestAdvisedCleanupSurvivesASecondSignal(t *testing.T) {
	traps := findAll(t, execPage, "clean up with `(.*?)`")[0][1]
	job := manifestScripts(t)["kubernetes/cronjob.yaml"]

	// The cleanup sends that signal to its own group, so that it cannot come too early or too late.
	const script = `cleanup() { sh -c 'kill -TERM 0; kill -INT 0; echo step finished'; echo cleaned; }
		%s
		sh -c 'echo step begins; exec sleep 600'`

	for _, shell := range shells {
		for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
			t.Run(fmt.Sprint(shell[0], "/", signal), func(t *testing.T) {
				t.Parallel()
				stopped := job.withWork(t, fmt.Sprintf(script, traps)).start(t, sidecartest.Start(t), shell)
				stopped.Await("step begins")
				stopped.Signal(signal)
				stopped.WantExit(1, "step finished\ncleaned")
			})
		}
	}
}

// The cleanup's commands inherit the ignored SIGTERM, so a plain kill or timeout would not stop them.
func TestAdvisedCleanupCanStopItsOwnCommands(t *testing.T) {
	traps := findAll(t, execPage, "clean up with `(.*?)`")[0][1]
	option := findAll(t, execPage, "pass `(.*?)` to `kill` or `timeout`")[0][1]
	job := manifestScripts(t)["kubernetes/cronjob.yaml"]

	const script = `cleanup() { sleep 600 & kill %[1]s $!; wait; timeout %[1]s 0.1 sleep 600 || echo cleaned; }
		%[2]s
		sh -c 'echo step begins; exec sleep 600'`

	for _, shell := range shells {
		t.Run(shell[0], func(t *testing.T) {
			t.Parallel()
			stopped := job.withWork(t, fmt.Sprintf(script, option, traps)).start(t, sidecartest.Start(t), shell)
			stopped.Await("step begins")
			stopped.Signal(syscall.SIGTERM)
			stopped.WantExit(1, "cleaned")
		})
	}
}

// The reader replaces the entrypoint as the comment says, and keeps the command.
func TestAdviceForExecInCompose(t *testing.T) {
	for _, file := range composeFiles {
		entrypoint := strings.Split(findAll(t, "examples/"+file, `entrypoint with \[(.*?)\]`)[0][1], ", ")
		worker := printedScript{wrapper: entrypoint, options: []string{"-ec"}, code: "curl -fsS localhost:5625/locks/report; exit 3"}

		sidecar := sidecartest.Start(t)
		worker.start(t, sidecar, []string{"sh"}).WantExit(3, `"state":"held"`)
		awaitNoLocks(t, sidecar)
	}
}

// exec waits for the daemon, but reports only the command's result.
func TestFailedDaemonCountsAsASuccess(t *testing.T) {
	t.Parallel()
	flag := findAll(t, execPage, "pass `(\\S+)`: .*A daemon's failure still counts as the job's success")[0][1]
	term := newTerminal(t, sidecartest.Start(t))
	job := "locksidecar exec --id 1 " + flag + " report -- setsid -f sh -c 'echo daemon fails; exit 3'"

	term.start(job).WantExit(0, "daemon fails")
	term.start(job).WantExit(0, "skipped")
}

func passOnRemovedGODEBUG(t *testing.T, r *reader) {
	line := r.next("sh")
	term := newTerminal(t, sidecartest.Start(t))
	term.saveProgram("report.sh", `echo "got $GODEBUG"; exit 3`)

	term.start("export GODEBUG=tlskyber=0; "+line).WantExit(3, "got tlskyber=0")
	term.sidecar.Must(404, "GET", "/locks/report", "")
}
