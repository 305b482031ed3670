package io.github.locksidecar;

/** The requests that check and end one grant. */
final class Release {
  private static final double TIMEOUT_MS = 5000;
  private static final double RECORD_TIMEOUT_MS = 60_000;
  private static final long RECORD_PAUSE_MS = 250;
  private static final double EXTEND_TIMEOUT_MS = 15_000;
  private static final double LONGEST_MAX_HOLD_MS = 3650 * 24 * 3600e3;

  /** Short, because the next run waits for the key meanwhile. */
  private static final double LAST_SUCCESS_TIMEOUT_MS = 5000;

  private final Sidecar sidecar;
  private final Json grant;

  Release(Sidecar sidecar, Json grant) {
    this.sidecar = sidecar;
    this.grant = grant;
  }

  /** Asks the sidecar for the grant. That needs no store request. */
  Json check(double timeoutMs) throws InterruptedException {
    var request = new Request("GET", "locks", grant.string("key"));
    request.with("fencing_token", grant.number("fencing_token").orElse(0));
    return sidecar.call(request, timeoutMs);
  }

  /** Returns the validity that the sidecar confirms, or 0. */
  long validForMs() {
    try {
      return check(TIMEOUT_MS).number("valid_for_ms").orElse(0);
    } catch (LockException e) {
      return 0;
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt(); // this can be the application's thread
      return 0;
    }
  }

  /** Sets the maximum hold, counted from now. */
  void endWithin(double ms) throws InterruptedException {
    long heldForMs = check(TIMEOUT_MS).number("held_for_ms").orElse(0);
    double maxHoldMs = Math.min(heldForMs + ms, LONGEST_MAX_HOLD_MS);
    sidecar.call(request("PATCH").withMillis("max_hold", maxHoldMs), EXTEND_TIMEOUT_MS);
  }

  /** Releases the lock without recording anything. */
  void send() throws InterruptedException {
    call(request("DELETE"));
  }

  /** Releases the lock and records the run as done. Null selects the default duration. */
  void recordSuccess(Double keepMs) throws InterruptedException {
    Request request = request("DELETE").with("done", true).withMillis("keep", keepMs);
    double deadline = Background.now() + RECORD_TIMEOUT_MS;
    boolean responseMissed = false;
    while (true) {
      try {
        call(request);
        return;
      } catch (LockException e) {
        boolean mayBeRecorded = responseMissed && e.status() == 404;
        if (e instanceof LockLostException && !mayBeRecorded) {
          throw e;
        }
        if (!e.isTemporary() || Background.now() >= deadline) {
          String title = "the work has run, but the sidecar did not confirm that it recorded it";
          throw new UnavailableException(new Problem(e.status(), e.code(), title, e.detail()));
        }
        responseMissed |= e instanceof NoResponseException;
      }
      Thread.sleep(RECORD_PAUSE_MS);
    }
  }

  /** Records the run with this ID as the last success of the grant's key. */
  void recordLastSuccess(String id, double keepMs) throws InterruptedException {
    Request request =
        new Request("POST", "last-success", grant.string("key"))
            .with("id", id)
            .with("fencing_token", grant.number("fencing_token").orElse(0))
            .withMillis("keep", keepMs);
    double deadline = Background.now() + LAST_SUCCESS_TIMEOUT_MS;
    while (true) {
      try {
        sidecar.call(request, TIMEOUT_MS);
        return;
      } catch (LockException e) {
        if (!e.isTemporary() || Background.now() >= deadline) {
          throw e;
        }
      }
      Thread.sleep(RECORD_PAUSE_MS);
    }
  }

  private Request request(String method) {
    return new Request(method, "locks", grant.string("key"))
        .with("owner", grant.string("owner"))
        .with("fencing_token", grant.number("fencing_token").orElse(0));
  }

  private void call(Request request) throws InterruptedException {
    try {
      sidecar.call(request, TIMEOUT_MS);
    } catch (LockException e) {
      boolean isGone = e.status() == 404 || e.status() == 409;
      throw isGone ? new LockLostException(e.status(), "gone", e.detail()) : e;
    }
  }
}
