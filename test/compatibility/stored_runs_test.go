package compatibility

import (
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/stores"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestStoredDoneRecords(t *testing.T) {
	forEachWriter(t, "0.4.0", oneOfEachFormat, func(t *testing.T, old *version, store *stores.Store) {
		writer := old.serve(t, store.Settings()...)
		runs := recordRuns(t, writer)
		writer.terminate()

		reader := current.serve(t, store.Settings()...)
		wantDone(t, reader, writer.pod, runs)

		tick := runs[len(runs)-1]
		verify.Equal(t, "exec --direct runs "+tick.key, tick.exec(t, current, store.Settings(), "--direct"), false)
		_, status := current.run(t, reader.client(), "status", tick.job)
		verify.Contains(t, "status of the job", status, tick.id)

		for i, r := range runs {
			verify.Equal(t, "exec runs "+r.key, r.exec(t, current, reader.client()), false)
			r.deleteRecord(t, reader, i)
			verify.Equal(t, "the deleted run "+r.key+" runs", r.exec(t, current, reader.client()), true)
		}
	})
}

func TestStoredDoneRecordExpires(t *testing.T) {
	forEachWriter(t, "0.4.0", oneOfEachFormat, func(t *testing.T, old *version, store *stores.Store) {
		writer := old.serve(t, store.Settings()...)
		testExpiryOfDoneRecord(t, writer, "k", func() *sidecar {
			writer.terminate()
			return current.serve(t, store.Settings()...)
		})
	})
}

func TestStoredLastSuccess(t *testing.T) {
	forEachWriter(t, "0.5.0", oneOfEachFormat, func(t *testing.T, old *version, store *stores.Store) {
		// A job has two keys for its last success, so it takes two runs to write both.
		writer := old.serve(t, store.Settings()...)
		old.mustRun(t, writer.client(), "exec", "--id=1", "report", "--", "true")
		old.mustRun(t, writer.client(), "exec", "--id=2/ü@", "report", "--", "true")

		written := writer.lastSuccess(t, "report")
		verify.Equal(t, "last success in "+old.name, written, sidecartest.Success{ID: "2/ü@", At: written.At, Host: writer.pod})
		writer.terminate()

		reader := current.serve(t, store.Settings()...)
		verify.Equal(t, "last success", reader.lastSuccess(t, "report"), written)

		// Its keys are not locks.
		if got, want := reader.must(t, http.StatusOK, "GET", "/locks?all=true").Keys(), []string{"report@1", "report@2/ü%40"}; !slices.Equal(got, want) {
			t.Errorf("GET /locks?all=true lists %q, want %q", got, want)
		}

		for _, id := range []string{"3", "4"} {
			current.mustRun(t, reader.client(), "exec", "--id", id, "report", "--", "true")
			verify.Equal(t, "ID of the last success", reader.lastSuccess(t, "report").ID, id)
		}
	})
}

// Before 0.10.0, a run succeeded if its command exited 0 after a signal.
func TestStoredSuccessAfterSIGTERM(t *testing.T) {
	forEachWriterUntil(t, "0.5.0", "0.10.0", oneOfEachFormat, func(t *testing.T, old *version, store *stores.Store) {
		writer := old.serve(t, store.Settings()...)
		job := sidecartest.Launch(t, sidecartest.Command(t, old.binary, writer.client(),
			"exec", "--id=1", "report", "--", "sh", "-c", `trap "exit 0" TERM; echo started; while :; do sleep 0.1; done`))
		job.Await("started")
		job.Signal(syscall.SIGTERM)
		job.WaitExit()

		written := writer.lastSuccess(t, "report")
		verify.Equal(t, "last success in "+old.name, written, sidecartest.Success{ID: "1", At: written.At, Host: writer.pod, Signal: "SIGTERM"})
		writer.terminate()

		reader := current.serve(t, store.Settings()...)
		verify.Equal(t, "last success", reader.lastSuccess(t, "report"), written)

		skip := sidecartest.Launch(t, sidecartest.Command(t, current.binary, reader.client(), "exec", "--id=1", "report", "--", "false"))
		skip.WantExit(0, "skipped", "after SIGTERM")

		_, status := current.run(t, reader.client(), "status", "report")
		verify.Contains(t, "the output of status", status, "SIGTERM, so check that its work is complete")
	})
}

// The record prevents a second start, but must not count as a success.
func TestStoredAtMostOnceRecord(t *testing.T) {
	forEachWriter(t, "0.6.0", oneOfEachFormat, func(t *testing.T, old *version, store *stores.Store) {
		r := runWithID("invoices", "1", "invoices@1", 24*time.Hour)
		writer := old.serve(t, store.Settings("ACCEPTED_CHECKS=persistence")...) // Redis has no append-only file
		code, _ := old.run(t, writer.client(), "exec", "--at-most-once", "--note=first", r.flag, r.job, "--", "false")
		verify.Equal(t, "exit code of the failed run", code, 1)
		writer.terminate()

		reader := current.serve(t, store.Settings()...)
		wantStartedRun(t, reader, r, writer.pod, "first")
		verify.Equal(t, "exec repeats the run", r.exec(t, current, reader.client()), false)
		verify.Equal(t, "exec --at-most-once repeats the run", r.exec(t, current, reader.client(), "--at-most-once"), false)
		code, _ = current.run(t, reader.client(), "status", "--succeeded-within=1h", r.job)
		verify.Equal(t, "exit code of the monitor", code, 1)

		current.mustRun(t, reader.client(), "break", r.job, r.flag, "--yes")
		verify.Equal(t, "exec repeats the run after break", r.exec(t, current, reader.client()), true)
	})
}

func TestStoredAttemptRecords(t *testing.T) {
	forEachWriter(t, "0.8.0", oneOfEachFormat, func(t *testing.T, old *version, store *stores.Store) {
		writer := old.serve(t, store.Settings()...)
		expression, tick := dueSchedule(t, writer)
		failUntilDropped := func(s *sidecar, attempts string) (starts int) {
			schedule := sidecartest.Launch(t, sidecartest.Command(t, s.binary, s.client(),
				"schedule", "--attempts", attempts, "--retry-delay=1s", "k", expression, "--", "sh", "-c", "echo started; false"))
			schedule.Await("is dropped")
			schedule.Signal(syscall.SIGTERM)
			return strings.Count(schedule.WantExit(0).Stdout.String(), "started")
		}
		verify.Equal(t, "starts of "+old.name, failUntilDropped(writer, "2"), 2)
		writer.terminate()

		reader := current.serve(t, store.Settings()...)
		wantStartedRun(t, reader, run{job: "k@" + tick, id: "attempt-1"}, writer.pod, "attempt 1 of 2")
		wantStartedRun(t, reader, run{job: "k@" + tick, id: "attempt-2"}, writer.pod, "attempt 2 of 2")
		verify.Equal(t, "starts with a limit of 3", failUntilDropped(reader, "3"), 1)
	})
}

// wantStartedRun checks that a run has a record which proves only that the run has started.
func wantStartedRun(t *testing.T, reader *sidecar, r run, writer, note string) {
	t.Helper()
	got := reader.must(t, http.StatusConflict, "POST", r.target("/locks/"))
	if got.Code != "done" || got.Holder.Pod != writer || got.Holder.Note != "[at-most-once] "+note {
		t.Errorf("POST for the run %s = %s, want code done, pod %s and the note %q", r.id, got.Body, writer, note)
	}

	_, status := current.run(t, reader.client(), "status", r.job, "--id", r.id)
	verify.Contains(t, "status of the run "+r.id, status, "started with --at-most-once or as an attempt")
}
