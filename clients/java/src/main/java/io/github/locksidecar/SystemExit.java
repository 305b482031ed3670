package io.github.locksidecar;

import java.util.Arrays;

/** Finds a call of System.exit, which waits for the shutdown hooks and never returns. */
final class SystemExit {
  private SystemExit() {}

  static boolean isCalledBy(Thread thread) {
    return isIn(thread.getStackTrace());
  }

  static boolean isCalled() {
    return Thread.getAllStackTraces().values().stream().anyMatch(SystemExit::isIn);
  }

  private static boolean isIn(StackTraceElement[] stack) {
    return Arrays.stream(stack).anyMatch(frame ->
        frame.getClassName().equals("java.lang.Runtime") && frame.getMethodName().equals("exit"));
  }
}
