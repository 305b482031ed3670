import io.github.locksidecar.Lock;
import io.github.locksidecar.LockClient;
import io.github.locksidecar.LockOptions;
import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.logging.Logger;

/** Holds a lock while no thread can be started, or while the logger throws. */
public final class FailingJvm {
  private static final Logger LOGGER = Logger.getLogger("io.github.locksidecar");
  private static final AtomicInteger RUNS = new AtomicInteger();
  private static final CountDownLatch END = new CountDownLatch(1);

  private FailingJvm() {}

  /** The arguments are the call and what fails. The work lasts until stdin ends. */
  public static void main(String[] args) throws InterruptedException {
    if (args[1].equals("logger")) {
      LOGGER.setFilter(message -> {
        throw new NoClassDefFoundError("Appender");
      });
    }
    new Thread(FailingJvm::awaitEndOfInput).start();

    var locks = new LockClient();
    var options = LockOptions.defaults().withTtl(Duration.ofSeconds(6));
    if (args[0].equals("lead")) {
      locks.lead("k", options, FailingJvm::work);
    } else if (args[0].equals("once")) {
      locks.once("k", "1", options, FailingJvm::work);
    } else {
      var schedule = locks.schedule("k", "@yearly", options, (lock, tick) -> work(lock));
      System.out.println("scheduled");
      schedule.join();
    }
    System.out.println("returned");
    Thread.sleep(Long.MAX_VALUE); // an exit would release the lock
  }

  private static void awaitEndOfInput() {
    try {
      System.in.readAllBytes();
    } catch (IOException e) {
      throw new AssertionError(e);
    }
    END.countDown();
  }

  private static void work(Lock lock) {
    lock.lost().thenRun(() -> System.out.println("told"));
    System.out.println("run " + RUNS.incrementAndGet());
    try {
      END.await();
    } catch (InterruptedException e) {
      System.out.println("work interrupted");
    }
  }
}
