import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.joining;

import io.github.locksidecar.Holder;
import io.github.locksidecar.Holders;
import io.github.locksidecar.Lock;
import io.github.locksidecar.LockClient;
import io.github.locksidecar.LockException;
import io.github.locksidecar.LockHeldException;
import io.github.locksidecar.LockLostException;
import io.github.locksidecar.LockOptions;
import io.github.locksidecar.UnavailableException;
import java.io.IOException;
import java.net.URLEncoder;
import java.time.Duration;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;

/** One call of the client, on its own thread. */
final class Task extends Thread {
  static final Set<String> STARTERS =
      Set.of("lock", "once", "lead", "holders", "watch", "cycles", "spawn");

  private final LockClient locks;
  private final String starter;
  private final Map<String, String> fields;
  private final BlockingQueue<String> commands = new LinkedBlockingQueue<>();

  private static final class WorkException extends Exception {
    private static final long serialVersionUID = 1;
  }

  Task(LockClient locks, String name, String starter, Map<String, String> fields) {
    super(name);
    this.locks = locks;
    this.starter = starter;
    this.fields = fields;
  }

  void send(String command) {
    if (command.equals("cancel")) {
      interrupt();
    } else {
      commands.add(command);
    }
  }

  @Override
  public void run() {
    try {
      emit("ended" + call(fields.get("key")));
    } catch (LockException e) {
      emitError(e, e.code(), e.detail());
    } catch (Exception e) {
      emitError(e, "", "");
    }
  }

  private void emitError(Exception e, String code, String detail) {
    String problem = " code=" + encode(code) + " detail=" + encode(detail);
    emit("error kind=" + kind(e) + problem + " message=" + encode(e.toString()));
  }

  /** Returns the fields of the last event. */
  private String call(String key) throws WorkException, InterruptedException, IOException {
    switch (starter) {
      case "lock":
        try (var lock = locks.acquire(key, options())) {
          block(lock);
        }
        return "";
      case "once":
        return " ran=" + locks.once(key, fields.get("id"), options(), this::block);
      case "lead":
        locks.lead(key, options(), this::leaderBlock);
        return "";
      case "holders":
        emitHolders(locks.holders(key));
        return "";
      case "watch":
        locks.watch(key, this::emitHolders);
        return "";
      case "cycles":
        for (int i = Integer.parseInt(fields.get("count")); i > 0; i--) {
          locks.acquire(key).close();
        }
        return "";
      default:
        new ProcessBuilder("sleep", "60").start();
        return "";
    }
  }

  private LockOptions options() {
    var options = LockOptions.defaults().withNote(fields.get("note"));
    options = options.withShared("true".equals(fields.get("shared")));
    if (!"forever".equals(fields.get("wait_ms"))) {
      options = options.withWait(duration("wait_ms"));
    }
    if (fields.containsKey("ttl_ms")) {
      options = options.withTtl(duration("ttl_ms"));
    }
    if (fields.containsKey("max_hold_ms")) {
      options = options.withMaxHold(duration("max_hold_ms"));
    }
    if (fields.containsKey("keep_ms")) {
      options = options.withKeep(duration("keep_ms"));
    }
    if (fields.containsKey("limit")) {
      options = options.withLimit(Integer.parseInt(fields.get("limit")));
    }
    return options;
  }

  private Duration duration(String name) {
    return Duration.ofMillis(Long.parseLong(fields.getOrDefault(name, "0")));
  }

  private void block(Lock lock) throws WorkException {
    emit("entered token=" + lock.fencingToken());
    if (!fields.containsKey("unwatched")) {
      lock.lost().thenAccept(loss -> emit("lost cause=" + loss.reason()));
    }

    boolean canceled = false;
    try {
      while (true) {
        try {
          obey(lock);
          return;
        } catch (InterruptedException e) {
          canceled = true;
          emit("canceled");
        }
      }
    } finally {
      if (canceled) {
        interrupt(); // as well-behaved code does, so the release must work in spite of it
      }
    }
  }

  private void leaderBlock(Lock lock) throws WorkException {
    emit("entered token=" + lock.fencingToken());
    if (fields.containsKey("background")) {
      lock.lost().thenRun(() -> emit("stopped"));
    }
    try {
      obey(lock);
    } catch (InterruptedException e) {
      emit(lock.isHeld() ? "canceled" : "lost");
    }
  }

  /** Runs commands until the block is to end. */
  private void obey(Lock lock) throws WorkException, InterruptedException {
    for (String command = commands.take(); !command.equals("leave"); command = commands.take()) {
      if (command.equals("fail")) {
        throw new WorkException();
      }
      emit("checked held=" + lock.isHeld());
    }
  }

  private void emitHolders(Holders holders) {
    String notes = holders.list().stream().map(Holder::note).collect(joining(","));
    String tokens =
        holders.list().stream()
            .map(holder -> Long.toString(holder.fencingToken().orElse(0)))
            .collect(joining(","));
    emit("holders notes=" + encode(notes) + " tokens=" + encode(tokens));
  }

  private void emit(String event) {
    System.out.println(getName() + " " + event);
  }

  private static String kind(Exception e) {
    if (e instanceof LockHeldException) {
      return "held";
    } else if (e instanceof LockLostException) {
      return "lost";
    } else if (e instanceof UnavailableException) {
      return "unavailable";
    } else if (e instanceof InterruptedException) {
      return "canceled";
    } else if (e instanceof WorkException) {
      return "work";
    }
    e.printStackTrace();
    return "other";
  }

  private static String encode(String text) {
    return URLEncoder.encode(text, UTF_8).replace("+", "%20");
  }
}
