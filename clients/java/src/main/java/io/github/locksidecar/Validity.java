package io.github.locksidecar;

import java.util.OptionalLong;

/**
 * Converts the sidecar's deadlines to {@link Background#now}.
 *
 * <p>The first offset between the clocks is a lower bound. Each event gives an upper bound, which
 * is too high by the event's delay. The offset rises towards it only as fast as the clocks can
 * drift, so a late event cannot extend the lock.
 */
final class Validity {
  /** The clocks may drift apart by 0.1 %, which is twice the largest correction of NTP. */
  static final double MAX_DRIFT = 0.001;

  private static final double MAX_MARGIN_MS = 500;

  final double marginMs;

  private double offset = Double.POSITIVE_INFINITY;
  private double measuredAt;
  private double writtenAt = Double.NEGATIVE_INFINITY; // on the sidecar's clock
  private double deadline;

  Validity(Json grant, double readAt) {
    marginMs = Math.min(MAX_MARGIN_MS, grant.number("valid_for_ms").orElse(0) / 10.0);
    observe(grant, readAt);
  }

  /** Returns the time of a message on the sidecar's clock. */
  static long sidecarTime(Json message) {
    long validUntil = message.number("valid_until_boottime_ms").orElse(0);
    return validUntil - message.number("valid_for_ms").orElse(0);
  }

  void observe(Json message, double readAt) {
    OptionalLong validFor = message.number("valid_for_ms");
    OptionalLong validUntil = message.number("valid_until_boottime_ms");
    if (validFor.isEmpty() || validUntil.isEmpty()) {
      return;
    }

    // After a pause, the stream has events that are older than the GET. Rounding accounts for 1 ms.
    if (sidecarTime(message) < writtenAt - 1) {
      return;
    }
    writtenAt = sidecarTime(message);

    double drift = Math.abs(readAt - measuredAt) * MAX_DRIFT;
    offset = Math.min(readAt - sidecarTime(message), offset + drift);
    measuredAt = readAt;
    deadline = validUntil.getAsLong() + offset - marginMs;
  }

  /** Returns the time until the work must be told to stop: shortly before the validity ends. */
  double remainingMs() {
    return deadline - Background.now();
  }
}
