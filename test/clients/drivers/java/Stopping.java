import static java.util.concurrent.TimeUnit.SECONDS;

import io.github.locksidecar.Lock;
import io.github.locksidecar.LockClient;
import io.github.locksidecar.Locks;
import io.github.locksidecar.Work;
import java.io.IOException;
import java.net.HttpURLConnection;
import java.net.URI;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.logging.Logger;

/** Takes the usual ways to stop work through a loss, and then through a shutdown. */
public final class Stopping {
  private static final Locks LOCKS = new LockClient();
  private static final Logger LOGGER = Logger.getLogger("io.github.locksidecar");
  private static final List<String> LOG = new CopyOnWriteArrayList<>();
  private static final Semaphore READY = new Semaphore(0);

  /** Each way releases READY when it has registered its callbacks. */
  private static final Map<String, Work<Exception>> WAYS = Map.of(
      "sleep", lock -> sleep(),
      "poll", lock -> {
        READY.release();
        while (lock.isHeld()) {
          Thread.sleep(10);
        }
      },
      "latch", lock -> {
        var lost = new CountDownLatch(1);
        lock.lost().thenRun(lost::countDown);
        READY.release();
        lost.await();
      },
      "blocking-callback", lock -> withBlockingCallback(lock, held -> sleep()),
      "timed-get", lock -> {
        var lost = lock.lost().toCompletableFuture();
        withBlockingCallback(lock, held -> {
          READY.release();
          try {
            lost.get(600, SECONDS);
          } finally {
            want("the cleanup is interrupted", Thread.interrupted(), false);
          }
        });
      },
      "get", lock -> {
        var lost = lock.lost().toCompletableFuture();
        withBlockingCallback(lock, held -> {
          READY.release();
          lost.get();
          LOG.add("get has returned");
        });
      });

  private Stopping() {}

  /** Exits 1 if a test fails. */
  public static void main(String[] args) throws Exception {
    haltOnFailure();
    LOGGER.setFilter(message -> LOG.add(message.getMessage()));

    for (String key : WAYS.keySet()) {
      Work<Exception> work = WAYS.get(key);
      var leader = new Thread(() -> lead(key, work));
      leader.start();
      List<String> log = loseAndShutDown(key, () -> {
        leader.interrupt();
        leader.join();
      });
      want("the log of " + key, log, key.equals("get") ? List.of("get has returned") : List.of());

      var schedule = LOCKS.schedule(key, "@every 1s", (lock, tick) -> work.run(lock));
      loseAndShutDown(key, () -> {
        schedule.cancel();
        schedule.join();
      });
    }
  }

  private static void sleep() throws InterruptedException {
    READY.release();
    Thread.sleep(Long.MAX_VALUE);
  }

  /** The callback waits for the work, as one does that calls awaitTermination. */
  private static void withBlockingCallback(Lock lock, Work<Exception> work) throws Exception {
    var stopped = new CompletableFuture<Void>();
    LOCKS.holders(lock.key()); // like real work, this registers its callback after a first step
    lock.lost().thenRun(stopped::join);
    try {
      work.run(lock);
    } finally {
      stopped.complete(null);
    }
  }

  private static void lead(String key, Work<Exception> work) {
    try {
      LOCKS.lead(key, work);
      throw new AssertionError("lead has returned");
    } catch (Exception e) {
      want("the exception of " + key, e.getClass(), InterruptedException.class);
    }
  }

  /** Returns what was logged before the shutdown. */
  private static List<String> loseAndShutDown(String key, AutoCloseable call) throws Exception {
    LOG.clear();
    READY.acquire();
    revoke(key);
    want(key + " runs again", READY.tryAcquire(20, SECONDS), true);

    List<String> log = List.copyOf(LOG);
    call.close();
    want("the log after the shutdown of " + key, LOG, log);
    LOCKS.acquire(key, Duration.ZERO).close();
    return log;
  }

  static void haltOnFailure() {
    Thread.setDefaultUncaughtExceptionHandler((thread, failure) -> {
      failure.printStackTrace();
      Runtime.getRuntime().halt(1);
    });
  }

  static void revoke(String key) throws IOException {
    var url = URI.create(System.getenv("LOCKSIDECAR_URL") + "/locks/" + key + "?force=true");
    var request = (HttpURLConnection) url.toURL().openConnection();
    request.setRequestMethod("DELETE");
    want("the status of the DELETE", request.getResponseCode(), 204);
  }

  static void want(String what, Object got, Object want) {
    if (!got.equals(want)) {
      throw new AssertionError(what + " = " + got + ", want " + want);
    }
  }
}
