package io.github.locksidecar;

/**
 * A running schedule, from {@link Locks#schedule}. Its thread keeps the JVM alive until it is
 * stopped. Any thread may call these methods, also repeatedly.
 */
public interface Schedule extends AutoCloseable {
  /**
   * Starts no new run, and returns immediately. A run in progress is not interrupted, and records
   * its success.
   */
  void stop();

  /**
   * Like {@link #stop}, but also interrupts a run in progress. That run has not succeeded, even if
   * the work returns normally.
   */
  void cancel();

  /**
   * Waits until the schedule has ended and has released its locks. Interrupting the caller ends
   * only this wait.
   *
   * @throws LockException if the sidecar was unavailable at first, and then refused the schedule
   */
  void join() throws InterruptedException;

  /**
   * Stops the schedule, and waits for a run in progress.
   *
   * <p>If the caller is interrupted, this method cancels the run, still waits for it, and returns
   * with the interrupt status set. It does not wait if the work itself has called it, or has called
   * {@link System#exit}.
   */
  @Override
  void close();
}
