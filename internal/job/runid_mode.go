package job

import (
	"context"
	"os"

	"github.com/locksidecar/locksidecar/internal/cli"
	"github.com/locksidecar/locksidecar/internal/job/child"
)

// idMode implements exec --id and --cron: it runs the command unless its run has already succeeded.
type idMode struct {
	*execution
	runID *runID

	// beforeKey, if set, is called under the lock KEY@ID. Its error ends the acquisition.
	beforeKey func(context.Context) error
}

func (x *idMode) acquire(ctx context.Context) (heldLocks, error) {
	locks, err := x.acquireRunLocks(ctx)
	if err != nil {
		return heldLocks{}, err
	}

	lease := joinLeases(locks.runLease, locks.runUpdates, watchLease(locks.key))
	return heldLocks{run: locks.run, key: locks.key, lease: lease}, nil
}

// nestedError is no conflict, which -E 0 would turn into a silent skip of every run.
func (x *idMode) nestedError() error { return optionErrorf(nestedMessage) }

func (x *idMode) notStarted(err error) error {
	if isDone(err) {
		done, _ := cli.AsProblem(err)
		return x.skipDoneRun(done)
	}
	return x.explainNotStarted(err)
}

func (x *idMode) start(locks heldLocks) (stop func()) {
	x.reportStart(locks.key.Grant)
	os.Setenv("LOCK_RUN_ID", x.runID.id)
	return func() {}
}

func (x *idMode) abandon(locks heldLocks) { _ = x.releaseRun(locks.key, locks.run) }

func (x *idMode) finish(locks heldLocks, result child.Result) error {
	if !x.succeeded(result) {
		return x.reportFailedRun(result, x.releaseRun(locks.key, locks.run))
	}

	// The record is the most urgent step: until it exists, a crash repeats the run.
	x.recordSuccess(locks, result.Signal)
	x.releaseAfterSuccess(locks.key)
	return nil
}

func (x *idMode) succeeded(result child.Result) bool {
	return exitedCleanly(result) && !result.BackgroundStopped
}

// releaseAfterSuccess only warns of a failure, because an exit code could cause a retry.
func (x *idMode) releaseAfterSuccess(key *cli.Stream) {
	if err := x.release(key, false); err != nil {
		x.logf("the run has ended, but the release of its lock failed: %v", err)
	}
}
