package io.github.locksidecar;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Future;

/**
 * A held lock. Only {@link #close} or the end of the process releases it; interrupting a thread
 * does not. Any thread may use it.
 */
public final class Lock implements AutoCloseable {
  private static final double STREAM_END_TIMEOUT_MS = 1000;

  private final Release release;
  private final Exchange stream;
  private final Json grant;
  private final CompletableFuture<LockLostException> lost = new CompletableFuture<>();
  private final CompletableFuture<Void> streamEnded = new CompletableFuture<>();

  private final Object mutex = new Object(); // guards the fields below
  private final Validity validity;
  private Future<?> expiry;
  private String lossReason;
  private String reportedLoss; // from a lost event, which can be read after closing has begun
  private boolean closed;

  private Lock(Sidecar sidecar, Exchange stream, Json grant, Validity validity) {
    this.release = new Release(sidecar, grant);
    this.stream = stream;
    this.grant = grant;
    this.validity = validity;
  }

  static Lock start(Sidecar sidecar, Exchange stream, Json grant, Validity validity) {
    var lock = new Lock(sidecar, stream, grant, validity);
    lock.observe(Json.EMPTY);
    Background.THREADS.execute(lock::follow);
    return lock;
  }

  /** Returns the key. */
  public String key() {
    return grant.string("key");
  }

  /** Returns a number that is higher than that of every earlier holder of the key. */
  public long fencingToken() {
    return grant.number("fencing_token").orElseThrow();
  }

  /** Reports whether the lock is neither lost nor closed. It sends no request. */
  public boolean isHeld() {
    synchronized (mutex) {
      if (validity.remainingMs() <= 0) {
        lose("expired");
      }
      return lossReason == null && !closed;
    }
  }

  /** Returns a stage that completes if the lock is lost before it is closed. */
  public CompletionStage<LockLostException> lost() {
    return lost.minimalCompletionStage();
  }

  /**
   * Releases the lock, even if the thread is interrupted. Later calls do nothing.
   *
   * @throws LockLostException if the lock was lost at any time
   */
  @Override
  public void close() {
    finish(false, null);
  }

  /** Like close, but records the run as done. */
  void closeAsDone(Double keepMs) {
    finish(true, keepMs);
  }

  /** Reports whether the lock was lost. After closing, the answer is final. */
  boolean wasLost() {
    synchronized (mutex) {
      return lossReason != null;
    }
  }

  private void follow() {
    try {
      for (var event = stream.nextEvent(); event != null; event = stream.nextEvent()) {
        handle(event);
      }
    } catch (LockException | InterruptedException expected) {
      // A broken stream means the same as one that has ended.
    } finally {
      lose("disconnected");
      streamEnded.complete(null);
    }
  }

  private void handle(Exchange.Event event) {
    if (event.name.equals("lost")) {
      synchronized (mutex) {
        reportedLoss = event.data.string("cause");
        lose(reportedLoss);
      }
    } else if (event.name.equals("released")) {
      lose("revoked");
    } else {
      observe(event.data);
    }
  }

  private void observe(Json message) {
    synchronized (mutex) {
      if (closed || lossReason != null) {
        return;
      }
      validity.observe(message, Background.now());
      if (expiry != null) {
        expiry.cancel(false);
      }
      expiry = Background.schedule(validity.remainingMs(), this::isHeld);
    }
  }

  /** A loss does not close the stream: that would release the lock while the work still runs. */
  private void lose(String reason) {
    synchronized (mutex) {
      if (closed || lossReason != null) {
        return;
      }
      lossReason = reason;
    }
    // The application's callbacks must not delay the timer.
    lost.completeAsync(() -> new LockLostException(reason), Background.THREADS);
  }

  private void finish(boolean done, Double keepMs) {
    boolean held;
    synchronized (mutex) {
      if (closed && done) {
        String detail = "the work closed the lock, so its success was not recorded";
        throw new LockLostException(0, "released", detail);
      }
      if (closed) {
        return;
      }
      held = isHeld();
      closed = true;
      expiry.cancel(false);
    }

    try (stream) {
      if (!held) {
        throw new LockLostException(lossReason);
      }
      // An interrupt would close the connection, so another thread sends the request.
      var sending = CompletableFuture.supplyAsync(() -> send(done, keepMs), Background.THREADS);
      report(sending.join(), done);
    }
  }

  /** Returns the error, or null. */
  private LockException send(boolean done, Double keepMs) {
    try {
      if (done) {
        release.recordSuccess(keepMs);
      } else {
        release.send();
      }
    } catch (LockException e) {
      return e;
    } catch (InterruptedException e) {
      return new UnavailableException(new Problem("the release was interrupted", ""));
    }

    // A stream that is read to its end leaves a reusable connection, not a port in TIME_WAIT.
    stream.setTimeout(STREAM_END_TIMEOUT_MS);
    streamEnded.join();
    return null;
  }

  private void report(LockException error, boolean done) {
    if (error == null) {
      return;
    }

    synchronized (mutex) {
      if (error instanceof LockLostException) {
        lossReason = ((LockLostException) error).reason();
      } else if (reportedLoss != null) {
        lossReason = reportedLoss;
        throw new LockLostException(lossReason);
      } else if (!done) {
        return; // the lock was valid until the work ended, and closing the stream releases it
      }
    }
    error.fillInStackTrace(); // show the caller, not the background thread
    throw error;
  }
}
