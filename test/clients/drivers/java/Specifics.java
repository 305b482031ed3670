import io.github.locksidecar.Lock;
import io.github.locksidecar.LockClient;
import io.github.locksidecar.LockLostException;

/** Tests of the Java client that the driver protocol cannot express. */
public final class Specifics {
  private Specifics() {}

  /** Fails unless once reports that the work closed the lock, which records nothing. */
  public static void main(String[] args) throws InterruptedException {
    var locks = new LockClient();
    try {
      locks.once("closed", "1", Lock::close);
      throw new AssertionError("once reported a success that it did not record");
    } catch (LockLostException expected) {
      if (!locks.once("closed", "1", lock -> {})) {
        throw new AssertionError("the next run was skipped");
      }
    }
  }
}
