package io.github.locksidecar;

import java.time.Duration;
import java.util.Objects;
import java.util.function.Consumer;

/**
 * A client of one sidecar. It is safe for concurrent use and needs no closing. Threads exclude each
 * other, and locks are not reentrant.
 *
 * <pre>{@code
 * try (var lock = locks.acquire("orders/42", Duration.ofSeconds(30))) {
 *   save(order, lock.fencingToken());
 * }
 * }</pre>
 *
 * <p>Interrupting a thread ends its wait, but never releases a lock. Failures are subclasses of
 * {@link LockException}.
 */
public final class LockClient {
  private static final String DEFAULT_URL = "http://127.0.0.1:5625";
  private static final long CAMPAIGN_PAUSE_MS = 250;
  private static final double READ_TIMEOUT_MS = 15_000;

  private final Sidecar sidecar;

  /** Uses LOCKSIDECAR_URL or localhost:5625, and LOCKSIDECAR_API_TOKEN_FILE if it is set. */
  public LockClient() {
    this(defaultUrl());
  }

  /**
   * Uses {@code http://host:port} or {@code unix:///path}, and LOCKSIDECAR_API_TOKEN_FILE.
   */
  public LockClient(String url) {
    sidecar = new Sidecar(url, Token::fromFile);
  }

  /** Uses the given URL and API token. */
  public LockClient(String url, String token) {
    Token.check(token);
    sidecar = new Sidecar(url, () -> token);
  }

  private static String defaultUrl() {
    String url = System.getenv("LOCKSIDECAR_URL");
    return url == null || url.isEmpty() ? DEFAULT_URL : url;
  }

  /** Acquires an exclusive lock, however long that takes. */
  public Lock acquire(String key) throws InterruptedException {
    return acquire(key, LockOptions.defaults());
  }

  /**
   * Acquires an exclusive lock.
   *
   * @throws LockHeldException if another client holds it for the whole wait
   */
  public Lock acquire(String key, Duration wait) throws InterruptedException {
    return acquire(key, LockOptions.defaults().withWait(wait));
  }

  /**
   * Acquires a lock, a shared lock or a permit of a semaphore.
   *
   * @throws LockHeldException if other clients hold it for the whole wait
   */
  public Lock acquire(String key, LockOptions options) throws InterruptedException {
    return new Acquisition(sidecar, key, null, options).run();
  }

  /** Runs the work once for the ID, with the default options. */
  public <E extends Exception> boolean once(String key, String id, Work<E> work)
      throws E, InterruptedException {
    return once(key, id, LockOptions.defaults(), work);
  }

  /**
   * Runs the work on this thread unless it has already succeeded for the ID, and reports whether
   * it ran. Work that stops before it is complete must throw, or it counts as a success.
   */
  public <E extends Exception> boolean once(
      String key, String id, LockOptions options, Work<E> work) throws E, InterruptedException {
    Lock lock;
    try {
      lock = new Acquisition(sidecar, key, Objects.requireNonNull(id, "id"), options).run();
    } catch (LockException e) {
      if (e.code().equals("done")) {
        return false;
      }
      throw e;
    }

    try (lock) {
      work.run(lock);
      lock.closeAsDone(options.keepMs());
    }
    return true;
  }

  /** Runs the work as the leader, with the default options. */
  public <E extends Exception> void lead(String key, Work<E> work) throws E, InterruptedException {
    lead(key, LockOptions.defaults(), work);
  }

  /**
   * Waits for the lock without a time limit, and runs the work as the leader on a new thread.
   *
   * <p>If the lock is lost, this method interrupts the work, waits for it to end, and campaigns
   * again. If the caller is interrupted, it interrupts the work, waits for it to end, releases the
   * lock and throws. Otherwise it returns or throws when the work does.
   */
  public <E extends Exception> void lead(String key, LockOptions options, Work<E> work)
      throws E, InterruptedException {
    while (new Term<>(acquire(key, options.withUnlimitedWait()), work).run()) {
      Thread.sleep(CAMPAIGN_PAUSE_MS);
    }
  }

  /** Returns the holders in all pods. */
  public Holders holders(String key) throws InterruptedException {
    return new Holders(sidecar.call(new Request("GET", "holders", key), READ_TIMEOUT_MS));
  }

  /**
   * Passes the holders to the listener on this thread, and again after each change. It reconnects
   * after a failure, and runs until the thread is interrupted or the listener throws.
   */
  public void watch(String key, Consumer<Holders> listener) throws InterruptedException {
    try (var watch = new Watch(sidecar, key)) {
      while (true) {
        listener.accept(watch.next());
      }
    }
  }
}
