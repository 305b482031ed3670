import io.github.locksidecar.InvalidRequestException;
import io.github.locksidecar.LockClient;
import io.github.locksidecar.LockOptions;
import io.github.locksidecar.Locks;
import io.github.locksidecar.Schedule;
import io.github.locksidecar.ScheduledWork;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.logging.Logger;

/** Tests how the Java client's schedules are closed and interrupted. */
public final class Schedules {
  private static final Locks LOCKS = new LockClient();
  private static final Logger LOGGER = Logger.getLogger("io.github.locksidecar");
  private static final List<String> LOG = new CopyOnWriteArrayList<>();
  private static final int EXIT_CODE = 7;

  private Schedules() {}

  /** Exits with EXIT_CODE if all tests pass. */
  public static void main(String[] args) throws InterruptedException {
    Thread.setDefaultUncaughtExceptionHandler((thread, failure) -> {
      failure.printStackTrace();
      Runtime.getRuntime().halt(1);
    });
    // On a busy machine, a pause of one second drops a tick, and the client must log that.
    LOGGER.setFilter(message -> {
      String text = message.getMessage();
      return text.contains("dropped because the tick") || LOG.add(text);
    });

    invalidSchedulesThrow();
    unexpectedEndIsLogged();
    closeWaitsForTheRun();
    interruptedCloseCancelsTheRun();
    interruptedCallerGetsItsSchedule();
    workCanCloseItsSchedule();
    want("the log after stops and cancellations", LOG, List.of());
    wantFailure("flag", "was interrupted", (lock, tick) -> Thread.currentThread().interrupt());
    wantFailure("early", "closed the lock", (lock, tick) -> lock.close());
    workCanExitWhileHookCloses();
  }

  /** The first run of a schedule, which is stopped when that run begins. */
  private static final class FirstRun {
    final CompletableFuture<Schedule> schedule = new CompletableFuture<>();
    final String key;
    final Instant tick;

    FirstRun(String key, ScheduledWork work) {
      var begun = new CompletableFuture<Instant>();
      schedule.complete(LOCKS.schedule(key, "@every 1s", (lock, time) -> {
        schedule.join().stop();
        begun.complete(time);
        work.run(lock, time);
      }));
      this.key = key;
      this.tick = begun.join();
    }

    void close() {
      schedule.join().close();
    }

    void wantSucceeded(boolean succeeded) throws InterruptedException {
      LOCKS.acquire(key, Duration.ZERO).close();
      want(key + " has succeeded", !LOCKS.once(key, tick.toString(), lock -> {}), succeeded);
    }
  }

  private static void invalidSchedulesThrow() {
    wantInvalid("0 3 * *", LockOptions.defaults());
    wantInvalid("@daily", LockOptions.defaults().withShared(true));
    wantInvalid("@daily", LockOptions.defaults().withLimit(2));
  }

  private static void wantInvalid(String cron, LockOptions options) {
    try {
      LOCKS.schedule("invalid", cron, options, (lock, tick) -> {}).close();
      throw new AssertionError("schedule has accepted " + cron);
    } catch (InvalidRequestException expected) {
      // A bean that makes this call fails to start, but an executor would hide the exception.
      wantOneMessage("schedule \"invalid\" cannot run: " + expected.getMessage());
    }
  }

  private static void unexpectedEndIsLogged() throws InterruptedException {
    try {
      LOCKS.schedule("null", "@daily", null).close();
      throw new AssertionError("schedule has accepted null");
    } catch (NullPointerException expected) {
      wantOneMessage("schedule \"null\" cannot run: " + expected);
    }

    var thrown = new Throwable("neither an Exception nor an Error");
    var uncaught = new CompletableFuture<Throwable>();
    LOCKS.schedule("thrown", "@every 1s", (lock, tick) -> {
      Thread.currentThread().setUncaughtExceptionHandler((thread, e) -> uncaught.complete(e));
      Schedules.<RuntimeException>throwUnchecked(thrown);
    }).join();
    want("the uncaught exception", uncaught.join(), thrown);
    wantOneMessage("schedule \"thrown\" has ended: " + thrown);
  }

  /** Throws as Kotlin can. */
  @SuppressWarnings("unchecked")
  private static <T extends Throwable> void throwUnchecked(Throwable thrown) throws T {
    throw (T) thrown;
  }

  private static void wantOneMessage(String message) {
    want("the log", LOG, List.of(message));
    LOG.clear();
  }

  private static void closeWaitsForTheRun() throws InterruptedException {
    Thread closer = Thread.currentThread();
    var run = new FirstRun("graceful", (lock, tick) -> {
      while (closer.getState() != Thread.State.TIMED_WAITING) {
        Thread.sleep(10);
      }
    });
    run.close();
    run.wantSucceeded(true);
    run.close();
  }

  private static void interruptedCloseCancelsTheRun() throws InterruptedException {
    var run = new FirstRun("canceled", (lock, tick) -> {
      try {
        new CountDownLatch(1).await();
      } catch (InterruptedException swallowed) {
        // The work returns as if it were complete.
      }
    });
    Thread.currentThread().interrupt();
    run.close();
    want("the interrupt status", Thread.interrupted(), true);
    run.wantSucceeded(false);
  }

  private static void interruptedCallerGetsItsSchedule() throws InterruptedException {
    var ran = new CountDownLatch(1);
    Thread.currentThread().interrupt();
    Schedule schedule = LOCKS.schedule("running", "@every 1s", (lock, tick) -> ran.countDown());
    try {
      schedule.join();
      throw new AssertionError("join has returned");
    } catch (InterruptedException expected) {
      ran.await(); // the interrupt has ended neither the call nor the schedule
    }
    schedule.close();
  }

  private static void workCanCloseItsSchedule() throws InterruptedException {
    var own = new CompletableFuture<FirstRun>();
    own.complete(new FirstRun("own", (lock, tick) -> own.join().close()));
    own.join().close();
    own.join().wantSucceeded(true);
  }

  private static void wantFailure(String key, String cause, ScheduledWork work)
      throws InterruptedException {
    LOG.clear();
    var run = new FirstRun(key, work);
    run.close();
    run.wantSucceeded(false);
    want(LOG + " has the cause " + cause, LOG.stream().anyMatch(m -> m.contains(cause)), true);
  }

  /** Only the schedule's thread keeps the JVM alive until the tick. */
  private static void workCanExitWhileHookCloses() {
    Schedule schedule = LOCKS.schedule("exit", "@every 1s", (lock, tick) -> System.exit(EXIT_CODE));
    Runtime.getRuntime().addShutdownHook(new Thread(schedule::close));
  }

  private static void want(String what, Object got, Object want) {
    if (!got.equals(want)) {
      throw new AssertionError(what + " = " + got + ", want " + want);
    }
  }
}
