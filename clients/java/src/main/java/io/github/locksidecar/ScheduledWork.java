package io.github.locksidecar;

import java.time.Instant;

/** Code that runs at the ticks of a schedule. */
@FunctionalInterface
public interface ScheduledWork {
  /** Does the work for the scheduled time. It must throw unless the work is complete. */
  void run(Lock lock, Instant tick) throws Exception;
}
