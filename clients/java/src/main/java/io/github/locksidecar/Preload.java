package io.github.locksidecar;

import java.io.IOException;
import java.lang.System.Logger;
import java.nio.channels.SocketChannel;
import java.time.ZonedDateTime;
import java.util.UUID;

/**
 * Initializes the parts of the JDK that open files on first use. If no file descriptor were free
 * then, they would stay unusable for the whole application.
 */
final class Preload {
  private static volatile boolean done;

  private Preload() {}

  static void run(Logger logger) {
    if (done) {
      return;
    }

    logger.isLoggable(Logger.Level.WARNING);
    ZonedDateTime.now(); // for the time of a log message
    UUID.randomUUID();
    ProcessHandle.current();
    try {
      SocketChannel.open().close();
      done = true;
    } catch (IOException expected) {
      // The first request reports it.
    }
  }
}
