import io.github.locksidecar.LockClient;
import java.time.Duration;

class App {
  public static void main(String[] args) throws Exception {
    try (var lock = new LockClient().acquire("installed", Duration.ofSeconds(30))) {
      System.out.println("held " + lock.fencingToken());
    }
  }
}
