package io.github.locksidecar;

import java.util.UUID;

/** Acquires one lock, and retries temporary failures for as long as the wait lasts. */
final class Acquisition {
  private static final double FOREVER = Double.POSITIVE_INFINITY;
  private static final double DEFAULT_MAX_WAIT_MS = 3_600_000;
  private static final double MEASUREMENT_TIMEOUT_MS = 10_000;

  /** How much longer than its wait a request can take. */
  private static final double RESPONSE_TIMEOUT_MS = 15_000;

  /** The longest round trip that measures the sidecar's clock well enough. */
  private static final double PROMPT_RESPONSE_MS = 10;

  private final Sidecar sidecar;
  private final String key;
  private final String id;
  private final LockOptions options;
  private final double deadline;

  // What the sidecar may accept: it has a maximum wait, and some refuse wait=forever.
  private double maxWaitMs = Integer.MAX_VALUE;
  private boolean acceptsForever = true;

  /** The ID is null except for running once. */
  Acquisition(Sidecar sidecar, String key, String id, LockOptions options) {
    this.sidecar = sidecar;
    this.key = key;
    this.id = id;
    this.options = options;
    this.deadline = Background.now() + options.waitMs();
  }

  Lock run() throws InterruptedException {
    var backoff = new Backoff();
    while (true) {
      double waitMs = chooseWait();
      try {
        return attempt(waitMs);
      } catch (LockException e) {
        if (e.code().equals("invalid_wait") && waitMs > 0) {
          ruleOut(waitMs);
          continue;
        }
        // If this side ended the wait, one more attempt finds out who holds the lock.
        if (!e.isTemporary() || (remainingMs() == 0 && waitMs != FOREVER)) {
          throw e;
        }
      }
      backoff.pause(remainingMs());
    }
  }

  private double remainingMs() {
    return Math.max(deadline - Background.now(), 0);
  }

  private double chooseWait() {
    double remainingMs = remainingMs();
    if (remainingMs <= maxWaitMs) {
      return remainingMs;
    }
    return acceptsForever ? FOREVER : maxWaitMs;
  }

  private void ruleOut(double waitMs) {
    if (waitMs == FOREVER) {
      acceptsForever = false;
      maxWaitMs = Math.min(maxWaitMs, DEFAULT_MAX_WAIT_MS);
    } else {
      maxWaitMs = waitMs < 2000 ? 0 : waitMs / 2;
    }
  }

  /** Sends one request. Closing its connection frees whatever it has acquired. */
  private Lock attempt(double waitMs) throws InterruptedException {
    double timeoutMs = waitMs == FOREVER ? remainingMs() : waitMs + RESPONSE_TIMEOUT_MS;
    Request request = request(waitMs);
    double sentAt = Background.now();
    Exchange stream = sidecar.stream(request, timeoutMs);
    try {
      Json grant = readGrant(stream);
      Validity validity = measure(grant, sentAt);
      if (validity.remainingMs() <= 0 || stream.hasTimedOut()) {
        throw noGrant("the grant expired before it could be used");
      }
      return Lock.start(sidecar, stream, grant, validity);
    } catch (InterruptedException | RuntimeException | Error e) {
      stream.close();
      throw e;
    }
  }

  private Request request(double waitMs) {
    String owner = "java-" + ProcessHandle.current().pid() + "-" + UUID.randomUUID();
    Request request = options.addTo(new Request("POST", "locks", key));
    request.with("id", id).with("owner", owner).with("bind", "connection");
    return waitMs == FOREVER ? request.with("wait", "forever") : request.withMillis("wait", waitMs);
  }

  private Json readGrant(Exchange stream) throws InterruptedException {
    Exchange.Event first = stream.nextEvent();
    stream.setTimeout(Exchange.NO_TIMEOUT);
    boolean isGrant = first != null && (first.name.equals("held") || first.name.equals("at_risk"));
    if (stream.status() != 201 || !isGrant) {
      throw noGrant("the stream did not start with a grant");
    }
    return first.data;
  }

  /** Returns the validity of a grant that has just been read. */
  private Validity measure(Json grant, double sentAt) throws InterruptedException {
    var validity = new Validity(grant, Background.now());
    if (Background.now() - sentAt <= PROMPT_RESPONSE_MS) {
      return validity;
    }

    // Either the request has waited, or the response is old. A second request shows which.
    var check = new Request("GET", "locks", grant.string("key"));
    check.with("fencing_token", grant.number("fencing_token").orElse(0));
    try {
      double timeoutMs = Math.min(validity.remainingMs(), MEASUREMENT_TIMEOUT_MS);
      Json current = sidecar.call(check, timeoutMs);
      validity.observe(current, Background.now());
    } catch (LockException e) {
      validity.observe(grant, sentAt); // assume the oldest possible response
    }
    return validity;
  }

  private LockException noGrant(String detail) {
    return new NoResponseException(sidecar.endpoint.url, detail);
  }
}
