import io.github.locksidecar.LockClient;
import io.github.locksidecar.LockException;
import io.github.locksidecar.LockLostException;
import java.time.Duration;

/** A worker that holds a lock while it works, and stops if the lock is lost. */
public final class Worker {
  /** Usage: java -cp locksidecar-0.11.0.jar Worker.java KEY [STEPS]. */
  public static void main(String[] args) throws InterruptedException {
    int steps = args.length > 1 ? Integer.parseInt(args[1]) : 1000;

    try (var lock = new LockClient().acquire(args[0], Duration.ofMinutes(1))) {
      System.out.println("held " + lock.fencingToken());
      for (int step = 0; step < steps && lock.isHeld(); step++) {
        Thread.sleep(50); // one step of work
      }
    } catch (LockException e) {
      System.err.println(e.getMessage());
      System.exit(e instanceof LockLostException ? 76 : 75);
    }
    System.out.println("done");
  }
}
