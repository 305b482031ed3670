package io.github.locksidecar;

import java.util.Arrays;

/** Finds a call of System.exit, which waits for the shutdown hooks and never returns. */
final class SystemExit {
  private SystemExit() {}

  static boolean isCalledBy(Thread thread) {
    try {
      return isIn(thread.getStackTrace());
    } catch (SecurityException denied) {
      return false;
    }
  }

  /** The JDK lists no virtual threads, so this misses their calls. */
  static boolean isCalled() {
    try {
      return Thread.getAllStackTraces().values().stream().anyMatch(SystemExit::isIn);
    } catch (SecurityException denied) {
      return false;
    }
  }

  private static boolean isIn(StackTraceElement[] stack) {
    return Arrays.stream(stack).anyMatch(frame ->
        frame.getClassName().equals("java.lang.Runtime") && frame.getMethodName().equals("exit"));
  }
}
