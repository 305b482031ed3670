package io.github.locksidecar;

import java.util.ResourceBundle;

/**
 * Keeps a logger that throws from hiding a loss, keeping a lock or ending a schedule. The JDK skips
 * implementations of System.Logger when it looks for a record's source, so that stays the caller.
 */
final class SafeLogger implements System.Logger {
  private final System.Logger logger = System.getLogger("io.github.locksidecar");

  @Override
  public String getName() {
    return logger.getName();
  }

  @Override
  public boolean isLoggable(Level level) {
    try {
      return logger.isLoggable(level);
    } catch (Exception | Error e) {
      return true; // log reports the failure
    }
  }

  @Override
  public void log(Level level, ResourceBundle bundle, String message, Throwable thrown) {
    try {
      logger.log(level, bundle, message, thrown);
    } catch (Exception | Error e) {
      print(message, e);
    }
  }

  @Override
  public void log(Level level, ResourceBundle bundle, String message, Object... parameters) {
    try {
      logger.log(level, bundle, message, parameters);
    } catch (Exception | Error e) {
      print(message, e);
    }
  }

  private static void print(String message, Throwable failure) {
    try {
      System.err.println("locksidecar: " + message + " (the logger has failed: " + failure + ")");
    } catch (Exception | Error expected) {
      // Some servers redirect System.err to the same logger.
    }
  }
}
