package io.github.locksidecar;

import java.util.Arrays;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/**
 * Runs the application's callbacks before a leader's release. They may be stopping its work, so the
 * release waits for them. But they may also wait for lead: System.exit does, through a shutdown
 * hook.
 */
final class Callbacks {
  private static final long POLL_MS = 20;

  private Callbacks() {}

  /** Reports whether the callbacks returned or called System.exit in time. Ignores interrupts. */
  static boolean run(Runnable callbacks, long timeoutMs) {
    double deadline = Background.now() + timeoutMs;
    var returned = new CompletableFuture<Boolean>();
    var thread = new Thread(() -> {
      callbacks.run();
      returned.complete(true);
    }, "locksidecar");
    thread.setDaemon(true);
    thread.start();

    while (Background.now() < deadline) {
      if (returned.copy().completeOnTimeout(false, POLL_MS, TimeUnit.MILLISECONDS).join()
          || isExiting(thread)) {
        return true;
      }
    }
    return false;
  }

  /** Reports whether the thread has called System.exit, from which it never returns. */
  static boolean isExiting(Thread thread) {
    return Arrays.stream(thread.getStackTrace()).anyMatch(frame ->
        frame.getClassName().equals("java.lang.Runtime") && frame.getMethodName().equals("exit"));
  }
}
