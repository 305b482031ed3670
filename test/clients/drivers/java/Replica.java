import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.locksidecar.Lock;
import io.github.locksidecar.LockClient;
import io.github.locksidecar.LockException;
import io.github.locksidecar.LockOptions;
import io.github.locksidecar.Schedule;
import java.io.BufferedReader;
import java.io.File;
import java.io.InputStreamReader;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;

/** One replica in the scenarios of schedule. */
public final class Replica {
  private static final BlockingQueue<String> OUTCOMES = new LinkedBlockingQueue<>();
  private static final CompletableFuture<Schedule> SCHEDULE = new CompletableFuture<>();

  private Replica() {}

  /** Takes the key, the expression and options of the form name=value. */
  public static void main(String[] args) throws InterruptedException {
    LockOptions options = LockOptions.defaults();
    for (String option : List.of(args).subList(2, args.length)) {
      options = apply(options, option.split("=", 2));
    }
    new Thread(Replica::readCommands).start();

    try {
      var locks = new LockClient();
      System.out.println("ready");
      SCHEDULE.complete(locks.schedule(args[0], args[1], options, Replica::work));
      SCHEDULE.join().join();
    } catch (LockException e) {
      System.err.println(e.getMessage());
      System.exit(1);
    }
    synchronized (Replica.class) { // after "stopping"
      System.out.println("ended");
    }
    System.exit(0);
  }

  private static LockOptions apply(LockOptions options, String[] option) {
    return switch (option[0]) {
      case "attempts" -> options.withAttempts(Integer.parseInt(option[1]));
      case "retry_delay_ms" -> options.withRetryDelay(millis(option[1]));
      case "max_delay_ms" -> options.withMaxDelay(millis(option[1]));
      case "max_hold_ms" -> options.withMaxHold(millis(option[1]));
      case "ttl_ms" -> options.withTtl(millis(option[1]));
      case "note" -> options.withNote(option[1]);
      default -> throw new IllegalArgumentException("unknown option " + option[0]);
    };
  }

  private static Duration millis(String text) {
    return Duration.ofMillis(Long.parseLong(text));
  }

  private static void hang() {
    while (!new File("resume").exists()) {
      try {
        Thread.sleep(50);
      } catch (InterruptedException expected) {
        // A read from a socket ignores it too.
      }
    }
  }

  private static void work(Lock lock, Instant tick) throws InterruptedException {
    System.out.println("entered tick=" + tick + " token=" + lock.fencingToken());
    if (System.getenv("WORK") != null) {
      hang();
      return;
    }

    try {
      if (OUTCOMES.take().equals("fail")) {
        throw new IllegalStateException("the work failed");
      }
    } catch (InterruptedException e) {
      if (lock.isHeld()) {
        throw e;
      }
      System.out.println("lost");
    }
  }

  private static void readCommands() {
    new BufferedReader(new InputStreamReader(System.in, UTF_8)).lines().forEach(Replica::execute);
    System.exit(0);
  }

  private static synchronized void execute(String command) {
    switch (command) {
      case "stop" -> {
        SCHEDULE.join().stop();
        System.out.println("stopping");
      }
      case "cancel" -> SCHEDULE.join().cancel();
      default -> OUTCOMES.add(command);
    }
  }
}
