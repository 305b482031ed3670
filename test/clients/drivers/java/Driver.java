import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.locksidecar.LockClient;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.URLDecoder;
import java.util.HashMap;
import java.util.Map;

/** Drives the Java client for the scenarios. See ../../README.md for the protocol. */
public final class Driver {
  private Driver() {}

  /** Runs the commands on stdin. */
  public static void main(String[] args) throws IOException {
    var locks = new LockClient();
    var tasks = new HashMap<String, Task>();
    var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    System.out.println("driver ready");

    for (String line = input.readLine(); line != null; line = input.readLine()) {
      String[] words = line.split(" ");
      if (Task.STARTERS.contains(words[1])) {
        var task = new Task(locks, words[0], words[1], fields(words));
        tasks.put(words[0], task);
        task.start();
      } else {
        tasks.get(words[0]).send(words[1]);
      }
    }
    System.exit(0);
  }

  private static Map<String, String> fields(String[] words) {
    var fields = new HashMap<String, String>();
    for (int i = 2; i < words.length; i++) {
      String[] pair = words[i].split("=", 2);
      fields.put(pair[0], URLDecoder.decode(pair[1], UTF_8));
    }
    return fields;
  }
}
