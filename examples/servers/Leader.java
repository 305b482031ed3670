import io.github.locksidecar.Lock;
import io.github.locksidecar.LockClient;
import io.github.locksidecar.Locks;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import org.springframework.context.SmartLifecycle;
import org.springframework.stereotype.Component;

/**
 * A leader beside Spring 5.1 or later. Run the JVM with -XX:+ExitOnOutOfMemoryError. Get a database
 * connection for each step, or a restart of the database breaks the leader.
 */
@Component
class Leader implements SmartLifecycle {
  private final Locks locks = new LockClient();
  private ScheduledExecutorService executor;

  private void work(Lock lock) throws InterruptedException {
    while (lock.isHeld()) {
      System.out.println("working"); // one short step
      Thread.sleep(1000);
    }
  }

  private void lead() {
    try {
      locks.lead("leader/shop", this::work);
    } catch (InterruptedException stopped) {
      Thread.currentThread().interrupt();
    } catch (RuntimeException | Error e) {
      System.getLogger("leader").log(System.Logger.Level.ERROR, "the leader failed", e);
    }
  }

  public synchronized void start() {
    executor = Executors.newSingleThreadScheduledExecutor();
    executor.scheduleWithFixedDelay(this::lead, 0, 5, TimeUnit.SECONDS);
  }

  public synchronized void stop() {
    executor.shutdownNow(); // interrupts the work
    try {
      executor.awaitTermination(20, TimeUnit.SECONDS);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  public synchronized boolean isRunning() {
    return executor != null && !executor.isShutdown();
  }
}
