package io.github.locksidecar;

import static java.lang.System.Logger.Level.WARNING;

import java.time.Instant;
import java.time.format.DateTimeParseException;
import java.util.Objects;

/** Asks the sidecar which tick of a schedule is due. Only the sidecar reads the wall clock. */
final class Ticks {
  private static final double TIMEOUT_MS = 10_000;

  private final Sidecar sidecar;
  private final String key;
  private final String cron;
  private final LockOptions options;
  private String after; // null until the first response

  /** A tick that is due. The deadline is on the clock of Background.now. */
  record Due(String id, Instant time, String note, double deadline, double keepMs) {
    double remainingMs() {
      return Math.max(deadline - Background.now(), 0);
    }
  }

  /** The tick that is due, or else null and the time until the next request. */
  record Next(Due due, long sleepMs) {}

  Ticks(Sidecar sidecar, String key, String cron, LockOptions options) {
    this.sidecar = sidecar;
    this.key = Objects.requireNonNull(key, "the key is null");
    this.cron = Objects.requireNonNull(cron, "the cron expression is null");
    this.options = options;
  }

  /** Reports whether the sidecar has ever accepted the schedule. */
  boolean isAccepted() {
    return after != null;
  }

  /** Makes sure that this process is not offered the tick again. */
  void pass(Due tick) {
    after = tick.id();
  }

  Next ask() throws InterruptedException {
    Json response = call();
    Due due = response.object("due").map(this::parse).orElse(null);
    long sleepMs = response.number("sleep_ms").orElse(0);
    if (response.string("after").isEmpty() || (due == null && sleepMs <= 0)) {
      throw malformed();
    }

    after = response.string("after");
    if (!response.string("dropped").isEmpty()) {
      sidecar.logger.log(WARNING, "schedule \"" + key + "\": " + response.string("dropped"));
    }
    return new Next(due, sleepMs);
  }

  private Json call() throws InterruptedException {
    Request request = new Request("GET", "schedules", key).with("cron", cron).with("after", after);
    try {
      return sidecar.call(options.addToSchedule(request), TIMEOUT_MS);
    } catch (LockException e) {
      if (e.status() == 404 && e.code().equals("not_found")) {
        String title = "the sidecar at " + sidecar.endpoint.url + " has no schedules";
        String detail = "it is older than version 0.7.0; upgrade it";
        throw new UnavailableException(new Problem(e.status(), e.code(), title, detail));
      }
      throw e;
    }
  }

  private Due parse(Json due) {
    String id = due.string("id");
    double deadline = Background.now() + due.number("wait_ms").orElse(0);
    long keepMs = due.number("keep_ms").orElseThrow(this::malformed);
    try {
      return new Due(id, Instant.parse(id), due.string("note"), deadline, keepMs);
    } catch (DateTimeParseException e) {
      throw malformed();
    }
  }

  private LockException malformed() {
    return new NoResponseException(sidecar.endpoint.url, "the response describes no schedule");
  }
}
