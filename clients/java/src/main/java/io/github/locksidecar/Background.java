package io.github.locksidecar;

import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** The clock and the threads that all clients share. Idle threads end, so nothing needs closing. */
final class Background {
  private static final long IDLE_SECONDS = 10;
  private static final long START_NANOS = System.nanoTime();

  /** Runs blocking tasks. Applications cannot interrupt its threads by accident. */
  static final Executor THREADS =
      new ThreadPoolExecutor(
          0,
          Integer.MAX_VALUE,
          IDLE_SECONDS,
          TimeUnit.SECONDS,
          new SynchronousQueue<>(),
          Background::newThread);

  private static final ScheduledThreadPoolExecutor TIMER = newTimer();

  private Background() {}

  /** Returns the monotonic time in milliseconds. */
  static double now() {
    return (System.nanoTime() - START_NANOS) / 1e6;
  }

  /** Runs a task that does not block. It can still run just after it was canceled. */
  static Future<?> schedule(double delayMs, Runnable task) {
    return TIMER.schedule(task, (long) Math.ceil(delayMs), TimeUnit.MILLISECONDS);
  }

  private static ScheduledThreadPoolExecutor newTimer() {
    var timer = new ScheduledThreadPoolExecutor(1, Background::newThread);
    timer.setRemoveOnCancelPolicy(true);
    timer.setKeepAliveTime(IDLE_SECONDS, TimeUnit.SECONDS);
    timer.allowCoreThreadTimeOut(true);
    return timer;
  }

  private static Thread newThread(Runnable task) {
    var thread = new Thread(null, task, "locksidecar", 0, false);
    thread.setDaemon(true);
    return thread;
  }
}
