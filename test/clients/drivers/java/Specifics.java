import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.locksidecar.Holder;
import io.github.locksidecar.Holders;
import io.github.locksidecar.InvalidRequestException;
import io.github.locksidecar.Lock;
import io.github.locksidecar.LockClient;
import io.github.locksidecar.LockHeldException;
import io.github.locksidecar.LockLostException;
import io.github.locksidecar.LockOptions;
import io.github.locksidecar.Locks;
import io.github.locksidecar.UnavailableException;
import java.io.IOException;
import java.net.URI;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Supplier;
import java.util.logging.Level;
import java.util.logging.LogRecord;
import java.util.logging.Logger;

/** Tests of the Java client that the driver protocol cannot express. */
public final class Specifics {
  private static final Locks LOCKS = new LockClient();
  private static final Logger LOGGER = Logger.getLogger("io.github.locksidecar");
  private static final LockOptions BRIEF = LockOptions.defaults().withWait(Duration.ofMillis(50));

  private Specifics() {}

  /** Throws if a test fails. */
  public static void main(String[] args) throws IOException, InterruptedException {
    if (args.length > 0) { // in a process of its own, because the client warns only once
      promptGrantsLogNothing();
      return;
    }

    onceReportsThatTheWorkClosedTheLock();
    nestedLockLogsOneWarning();
    leadTellsWatchersBeforeTheRelease();
    leadWaitsForCallbacksAtMostOneTtl();
    lostBehavesLikeMinimalStage();
    testsCanCreateResults();
  }

  private static void onceReportsThatTheWorkClosedTheLock() throws InterruptedException {
    try {
      LOCKS.once("closed", "1", Lock::close);
      throw new AssertionError("once reported a success that it did not record");
    } catch (LockLostException expected) {
      want("the next run happens", LOCKS.once("closed", "1", lock -> {}), true);
    }
  }

  private static void promptGrantsLogNothing() throws InterruptedException {
    List<LogRecord> log = new CopyOnWriteArrayList<>();
    LOGGER.setFilter(log::add);
    final long start = System.nanoTime();

    // None of these requests is blocked by its own thread.
    for (LockOptions options : List.of(BRIEF.withShared(true), BRIEF.withLimit(2))) {
      try (var outer = LOCKS.acquire("nested", options)) {
        LOCKS.acquire(outer.key(), options).close();
      }
    }
    try (var outer = LOCKS.acquire("nested")) {
      inNewThread(() -> wantHeld(outer.key())).join();
    }
    Lock passed = LOCKS.acquire("nested");
    inNewThread(() -> {
      awaitWaiter(passed.key());
      passed.close();
    });
    LOCKS.acquire("nested").close();

    // A busy machine can turn any of them into a long wait.
    boolean slow = System.nanoTime() - start >= Duration.ofSeconds(2).toNanos();
    want("at most " + (slow ? 1 : 0) + " warnings", log.size() <= (slow ? 1 : 0), true);
  }

  private static void nestedLockLogsOneWarning() throws IOException, InterruptedException {
    List<LogRecord> log = new CopyOnWriteArrayList<>();

    // The inner reader waits for the writer, which waits for the outer reader.
    Thread reader = Thread.currentThread();
    LOGGER.setFilter(message -> {
      reader.interrupt();
      return log.add(message);
    });
    try (var outer = LOCKS.acquire("schema", BRIEF.withShared(true))) {
      inNewThread(() -> LOCKS.acquire(outer.key()).close());
      awaitWaiter(outer.key());
      LOCKS.acquire(outer.key(), BRIEF.withShared(true).withWait(Duration.ofSeconds(30)));
      throw new AssertionError("the reader has passed the writer");
    } catch (InterruptedException expected) {
      want("the level", log.get(0).getLevel(), Level.WARNING);
      want("the warning names the key", log.get(0).getMessage().contains("schema"), true);
    }

    LOGGER.setFilter(log::add);
    LOCKS.lead("nested", lock -> wantHeld(lock.key()));
    want("the number of warnings", log.size(), 1);
  }

  private interface Action {
    void run() throws Exception;
  }

  private static CompletableFuture<Void> inNewThread(Action action) {
    Runnable task = () -> {
      try {
        action.run();
      } catch (Exception e) {
        throw new AssertionError(e);
      }
    };
    return CompletableFuture.runAsync(task, runnable -> new Thread(runnable).start());
  }

  private static void awaitWaiter(String key) throws IOException, InterruptedException {
    var url = URI.create(System.getenv("LOCKSIDECAR_URL") + "/locks/" + key + "?queue=true");
    while (true) {
      try (var body = url.toURL().openStream()) {
        if (new String(body.readAllBytes(), UTF_8).contains("\"queue_length\":1")) {
          return;
        }
      }
      Thread.sleep(10);
    }
  }

  private static void wantHeld(String key) {
    try {
      LOCKS.acquire(key, BRIEF).close();
      throw new AssertionError("the lock was granted twice");
    } catch (LockHeldException | InterruptedException e) {
      want("the exception", e.getClass(), LockHeldException.class);
    }
  }

  private static void leadTellsWatchersBeforeTheRelease() throws InterruptedException {
    var seen = new CompletableFuture<String>();
    LOCKS.lead("resigned", lock -> lock.lost().thenAccept(
        loss -> seen.complete(loss.reason() + " " + lock.isHeld() + " " + state(lock.key()))));
    want("reason, isHeld and state", seen.getNow("nothing"), "released false held");

    Lock plain = LOCKS.acquire("resigned");
    plain.close();
    want("a plain release is a loss", plain.lost().toCompletableFuture().isDone(), false);
  }

  private static void leadWaitsForCallbacksAtMostOneTtl() throws InterruptedException {
    Duration ttl = Duration.ofSeconds(3);
    var leadEnded = new CompletableFuture<Void>();
    long start = System.nanoTime();
    LOCKS.lead("blocked", BRIEF.withTtl(ttl), lock -> lock.lost().thenRun(leadEnded::join));
    leadEnded.complete(null);

    want("lead has waited", System.nanoTime() - start >= ttl.toNanos(), true);
    want("the state", state("blocked"), "free");
  }

  /** Programs can depend on the order, because a callback that blocks delays the later ones. */
  private static void lostBehavesLikeMinimalStage() throws InterruptedException {
    var plain = new CompletableFuture<Void>();
    List<Integer> want = register(plain::minimalCompletionStage);
    plain.complete(null);

    var got = new CompletableFuture<List<Integer>>();
    LOCKS.lead("order", lock -> got.complete(register(lock::lost)));
    want("the callbacks that ran", got.join(), want);
  }

  private static List<Integer> register(Supplier<CompletionStage<?>> lost) {
    List<Integer> calls = new CopyOnWriteArrayList<>();
    lost.get().toCompletableFuture().thenRun(() -> calls.add(1));
    lost.get().thenRun(() -> calls.add(2)).toCompletableFuture().cancel(true);
    CompletionStage<?> saved = lost.get();
    saved.thenRun(() -> calls.add(3));
    saved.thenRun(() -> calls.add(4));
    saved.toCompletableFuture().cancel(true);
    return calls;
  }

  private static String state(String key) {
    try {
      return LOCKS.holders(key).state();
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
  }

  private static void testsCanCreateResults() {
    want("code", new LockHeldException("busy").code(), "held");
    want("reason", new LockLostException("expired").reason(), "expired");
    want("message", new UnavailableException("down").getMessage(), "down");
    want("message", new InvalidRequestException("bad").getMessage(), "bad");

    Holder holder = new Holders("held", List.of(new Holder("pod", "note", 7))).list().get(0);
    want("holder", holder.pod() + holder.note() + holder.fencingToken().getAsLong(), "podnote7");

    Lock lock = Lock.forTest("k", 7);
    want("isHeld", lock.isHeld(), true);
    lock.close();
    want("isHeld after close", lock.isHeld(), false);
  }

  private static void want(String what, Object got, Object want) {
    if (!got.equals(want)) {
      throw new AssertionError(what + " = " + got + ", want " + want);
    }
  }
}
