package io.github.locksidecar;

import java.util.concurrent.ThreadLocalRandom;

/** The growing pause between retries. */
final class Backoff {
  private static final double FIRST_MS = 50;
  private static final double LONGEST_MS = 1000;

  private double nextMs = FIRST_MS;

  void pause(double atMostMs) throws InterruptedException {
    double jitter = ThreadLocalRandom.current().nextDouble(0.5, 1);
    Thread.sleep((long) Math.ceil(Math.min(nextMs * jitter, atMostMs)));
    nextMs = Math.min(nextMs * 2, LONGEST_MS);
  }

  void reset() {
    nextMs = FIRST_MS;
  }
}
