package io.github.locksidecar;

import java.util.OptionalLong;

/**
 * Converts the sidecar's deadlines to {@link Background#now}.
 *
 * <p>Each message gives an upper bound for the offset between the clocks, which is too high by the
 * message's delay. The lowest bound applies, so a late message cannot extend the lock.
 */
final class Validity {
  /** The clocks may drift apart by 0.1 %, which is twice the largest correction of NTP. */
  private static final double MAX_DRIFT = 0.001;

  private static final double MAX_MARGIN_MS = 500;

  final double marginMs;

  private double offset = Double.POSITIVE_INFINITY;
  private double measuredAt;
  private double deadline;

  Validity(Json grant, double readAt) {
    marginMs = Math.min(MAX_MARGIN_MS, grant.number("valid_for_ms").orElse(0) / 10.0);
    observe(grant, readAt);
  }

  void observe(Json message, double readAt) {
    OptionalLong validFor = message.number("valid_for_ms");
    OptionalLong validUntil = message.number("valid_until_boottime_ms");
    if (validFor.isEmpty() || validUntil.isEmpty()) {
      return;
    }

    long writtenAt = validUntil.getAsLong() - validFor.getAsLong();
    double drift = Math.abs(readAt - measuredAt) * MAX_DRIFT;
    offset = Math.min(readAt - writtenAt, offset + drift);
    measuredAt = readAt;
    deadline = validUntil.getAsLong() + offset - marginMs;
  }

  /** Returns the time until the work must be told to stop: shortly before the validity ends. */
  double remainingMs() {
    return deadline - Background.now();
  }
}
