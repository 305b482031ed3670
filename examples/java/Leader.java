import io.github.locksidecar.LockClient;

/**
 * Leader election: one replica works, and the others wait until it exits or loses the lock.
 * List the key in the sidecar's LOCKSIDECAR_METRIC_KEYS, or a standby raises an alert.
 */
public final class Leader {
  /** Usage: java -cp locksidecar-0.11.0.jar Leader.java KEY. */
  public static void main(String[] args) throws InterruptedException {
    new LockClient().lead(args[0], lock -> {
      System.out.println("leading " + lock.fencingToken());
      while (lock.isHeld()) {
        Thread.sleep(50); // one step of work; a loss interrupts it
      }
    });
  }
}
