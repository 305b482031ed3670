import io.github.locksidecar.LockClient;
import io.github.locksidecar.LockOptions;
import io.github.locksidecar.Locks;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.logging.Logger;

/** Tests what lead does after a loss whose callback never returns. */
public final class BlockedCallback {
  private static final Duration TTL = Duration.ofSeconds(4);
  private static final Locks LOCKS = new LockClient();
  private static final Logger LOGGER = Logger.getLogger("io.github.locksidecar");
  private static final List<String> LOG = new CopyOnWriteArrayList<>();
  private static final AtomicInteger TERMS = new AtomicInteger();
  private static final CompletableFuture<Thread> WORK = new CompletableFuture<>();
  private static final CompletableFuture<Void> EXITING = new CompletableFuture<>();
  private static final CompletableFuture<Void> PASSED = new CompletableFuture<>();

  private BlockedCallback() {}

  /** Runs the test that the argument names. */
  public static void main(String[] args) throws Exception {
    Stopping.haltOnFailure();
    LOGGER.setFilter(message -> LOG.add(message.getSourceMethodName()));
    Runtime.getRuntime().addShutdownHook(new Thread(() -> {
      EXITING.complete(null);
      PASSED.join();
    }));

    final long start = System.nanoTime();
    if (args[0].equals("endless")) {
      nextTermWaitsForOneTtl();
    } else if (args[0].equals("interrupted")) {
      interruptEndsTheWait();
    } else if (args[0].equals("exit")) {
      wantEnd(TTL, () -> System.exit(0));
      wantEnd(TTL, () -> {}); // as in a loop that retries lead
    } else {
      wantEnd(TTL, () -> {
        new Thread(() -> System.exit(0)).start();
        EXITING.join();
      });
    }
    if (!args[0].equals("interrupted")) {
      Stopping.want("lead has waited", System.nanoTime() - start >= TTL.toNanos(), true);
    }
    System.out.println("passed");
    PASSED.complete(null);
  }

  private static void nextTermWaitsForOneTtl() throws IOException, InterruptedException {
    lead(TTL, PASSED::join);
    Stopping.want("terms", TERMS.get(), 2);
    Stopping.want("the sources of warnings", LOG, List.of("warnOfRunningCallback"));
  }

  private static void interruptEndsTheWait() throws Exception {
    Thread caller = Thread.currentThread();
    wantEnd(Duration.ofHours(1), () -> {
      while (WORK.join().isAlive()) {
        Thread.yield();
      }
      caller.interrupt();
      PASSED.join();
    });
  }

  private static void wantEnd(Duration ttl, Runnable callback) throws Exception {
    try {
      lead(ttl, callback);
      throw new AssertionError("lead has returned after " + TERMS + " terms");
    } catch (InterruptedException expected) {
      Stopping.want("terms", TERMS.get(), 1);
      Stopping.want("warnings", LOG, List.of());
      LOCKS.acquire("k", Duration.ZERO).close();
    }
  }

  /** Loses the first term, and returns in the second. */
  private static void lead(Duration ttl, Runnable callback)
      throws IOException, InterruptedException {
    LOCKS.lead("k", LockOptions.defaults().withTtl(ttl), lock -> {
      if (TERMS.incrementAndGet() == 1) {
        WORK.complete(Thread.currentThread());
        lock.lost().thenRun(callback);
        Stopping.revoke("k");
        Thread.sleep(Long.MAX_VALUE);
      }
    });
  }
}
