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
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.logging.Logger;

/** Tests of the Java client that the driver protocol cannot express. */
public final class Specifics {
  private static final Locks LOCKS = new LockClient();
  private static final Logger LOGGER = Logger.getLogger("io.github.locksidecar");
  private static final LockOptions BRIEF = LockOptions.defaults().withWait(Duration.ofMillis(50));

  private Specifics() {}

  /** Throws if a test fails. */
  public static void main(String[] args) throws InterruptedException {
    onceReportsThatTheWorkClosedTheLock();
    nestedLockLogsWarning();
    leadTellsWatchersBeforeTheRelease();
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

  private static void nestedLockLogsWarning() throws InterruptedException {
    List<String> log = new CopyOnWriteArrayList<>();
    LOGGER.setFilter(message -> log.add(message.getLevel() + " " + message.getMessage()));

    // None of these requests is blocked by its own thread.
    for (LockOptions options : List.of(BRIEF.withShared(true), BRIEF.withLimit(2))) {
      try (var outer = LOCKS.acquire("nested", options)) {
        LOCKS.acquire(outer.key(), options).close();
      }
    }
    try (var outer = LOCKS.acquire("nested")) {
      CompletableFuture.runAsync(() -> wantHeld(outer.key()), task -> new Thread(task).start())
          .join();
    }
    want("the log", log, List.of());

    try (var outer = LOCKS.acquire("nested")) {
      wantHeld(outer.key());
    }
    LOCKS.lead("nested", lock -> wantHeld(lock.key()));
    String warning = "WARNING .*\"nested\", which it already holds.*";
    want("warnings in " + log, log.stream().filter(line -> line.matches(warning)).count(), 2L);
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
