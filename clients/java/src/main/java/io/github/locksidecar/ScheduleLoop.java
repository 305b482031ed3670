package io.github.locksidecar;

import static java.lang.System.Logger.Level.ERROR;
import static java.lang.System.Logger.Level.WARNING;

import java.util.Objects;

/**
 * Runs the ticks of one schedule. It uses the records of {@code exec --cron} in the same order:
 * the lock KEY@ID, the lock KEY, the done record and the last success.
 */
final class ScheduleLoop {
  private final Sidecar sidecar;
  private final String key;
  private final LockOptions options;
  private final ScheduledWork work;
  private final Ticks ticks;
  private final ScheduleThread thread;
  private final Backoff backoff = new Backoff();
  private boolean pauseNext; // the previous round has failed, or has lost a lock
  private boolean inOutage;
  private String loggedCode; // of the permanent error that is being retried

  ScheduleLoop(Sidecar sidecar, String key, String cron, LockOptions options, ScheduledWork work) {
    if (!options.isExclusive()) {
      String detail = "the runs of a schedule never overlap, so remove withShared and withLimit";
      throw new InvalidRequestException("options", detail);
    }
    this.sidecar = sidecar;
    this.key = key;
    this.options = options;
    this.work = Objects.requireNonNull(work, "the work is null");
    this.ticks = new Ticks(sidecar, key, cron, options);
    this.thread = new ScheduleThread(sidecar, key);
  }

  Schedule start() {
    thread.start(this::run);
    return thread;
  }

  private void run() {
    while (thread.beginRound()) {
      try {
        pauseAfterFailure();
        runRound();
        loggedCode = null;
      } catch (InterruptedException stoppedOrLost) {
        pauseNext = true;
      } catch (LockException e) {
        report(e);
        pauseNext = true;
      }
      thread.started();
    }
  }

  private void pauseAfterFailure() throws InterruptedException {
    if (pauseNext) {
      pauseNext = false;
      backoff.pause(Double.POSITIVE_INFINITY);
    } else {
      backoff.reset();
    }
  }

  /** Logs an error that the loop retries, and throws any other. */
  private void report(LockException e) {
    if (e.isTemporary()) {
      inOutage = true;
      sidecar.outages.failed(e.code(), e.getMessage());
    } else if (!ticks.isAccepted()) {
      throw e;
    } else if (!e.code().equals(loggedCode)) {
      loggedCode = e.code();
      sidecar.logger.log(ERROR, "schedule \"" + key + "\" keeps retrying: " + e.getMessage());
    }
  }

  /** Sleeps, or deals with the tick that is due. */
  private void runRound() throws InterruptedException {
    Ticks.Next next = ticks.ask();
    thread.started();

    // The sidecar can answer without its store, so this says nothing about other calls' outages.
    if (inOutage) {
      inOutage = false;
      sidecar.outages.succeeded();
    }

    if (next.due() == null) {
      Thread.sleep(next.sleepMs());
    } else {
      lockAndRun(next.due());
    }
  }

  private void lockAndRun(Ticks.Due tick) throws InterruptedException {
    BoundLock tickLock = acquire(tick.id(), options.forTick(tick.note(), tick.remainingMs()));
    if (tickLock == null) {
      ticks.pass(tick); // another replica has run it, or still does
      return;
    }

    BoundLock keyLock = null;
    try {
      tickLock.lost().thenRun(thread.interrupter());
      keyLock = acquire(null, options.forRun("run " + tick.id(), tick.remainingMs()));
      if (keyLock == null) {
        warn(tick, "is dropped, because another run still holds the key");
        ticks.pass(tick);
      } else if (isStillDue(tick)) {
        runWork(tick, keyLock, tickLock);
      }
    } finally {
      release(keyLock);
      release(tickLock);
    }
  }

  /** Returns null if the wait is over, or if the run is done. */
  private BoundLock acquire(String id, LockOptions lockOptions) throws InterruptedException {
    try {
      return new Acquisition(sidecar, key, id, lockOptions).run();
    } catch (LockException e) {
      if (e instanceof LockHeldException || e.code().equals("done")) {
        return null;
      }
      throw e;
    }
  }

  /** The process may have been paused since the tick was due. */
  private boolean isStillDue(Ticks.Due tick) throws InterruptedException {
    Ticks.Due current = ticks.ask().due();
    return current != null && current.id().equals(tick.id());
  }

  private void runWork(Ticks.Due tick, BoundLock keyLock, BoundLock tickLock) {
    var lock = new RunLock(keyLock, tickLock, thread.interrupter());
    if (!lock.isHeld() || !thread.beginWork()) {
      pauseNext = true;
      return;
    }

    Throwable failure = null;
    try {
      keyLock.attributeToThisThread();
      work.run(lock, tick.time());
    } catch (Exception | Error e) {
      failure = e;
    }
    final boolean interrupted = thread.endWork();
    final boolean held = lock.isHeld();

    if (thread.isCanceled()) {
      if (failure != null && !(failure instanceof InterruptedException)) {
        sidecar.logger.log(WARNING, describe(tick, "was canceled: " + failure), failure);
      }
      return;
    }
    if (keyLock.wasLost() || tickLock.wasLost()) {
      String reason = (keyLock.wasLost() ? keyLock : tickLock).lossReason();
      Throwable cause = failure instanceof InterruptedException ? null : failure;
      sidecar.logger.log(WARNING, describe(tick, "lost its lock (" + reason + ")"), cause);
      pauseNext = true;
      return;
    }

    ticks.pass(tick);
    if (failure != null) {
      sidecar.logger.log(ERROR, describe(tick, "failed: " + failure), failure);
    } else if (interrupted || !held) {
      String cause = interrupted ? "was interrupted" : "closed the lock";
      sidecar.logger.log(ERROR, describe(tick, "failed: the work " + cause));
    } else {
      recordSuccess(tick, keyLock, tickLock);
    }
  }

  private void recordSuccess(Ticks.Due tick, BoundLock keyLock, BoundLock tickLock) {
    try {
      tickLock.closeAsDone(tick.keepMs());
    } catch (LockException e) {
      warn(tick, "has succeeded, but may run again: " + e.getMessage());
    }

    try {
      keyLock.recordLastSuccess(tick.id(), tick.keepMs());
    } catch (LockException | InterruptedException e) {
      warn(tick, "has succeeded, but was not recorded as the last success: " + e.getMessage());
    }
  }

  private static void release(BoundLock lock) {
    try {
      if (lock != null) {
        lock.close();
      }
    } catch (LockLostException expected) {
      // A loss during the work has been logged, and any other does no harm.
    }
  }

  private void warn(Ticks.Due tick, String event) {
    sidecar.logger.log(WARNING, describe(tick, event));
  }

  private String describe(Ticks.Due tick, String event) {
    return "schedule \"" + key + "\": the tick " + tick.id() + " " + event;
  }
}
