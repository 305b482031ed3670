package io.github.locksidecar;

import java.util.List;
import java.util.Map;

/** The state of a key and its holders in all pods. It can be out of date. */
public final class Holders {
  private final Json json;

  /** Creates a result for a test. */
  public Holders(String state, List<Holder> holders) {
    this(new Json(Map.of("state", state, "holders", holders.stream().map(h -> h.json).toList())));
  }

  Holders(Json json) {
    this.json = json;
  }

  /**
   * Returns {@code held}, {@code free}, {@code min_hold}, {@code broken} or {@code unknown}.
   */
  public String state() {
    return json.string("state");
  }

  /** Returns the holders, ordered by fencing token. */
  public List<Holder> list() {
    return json.objects("holders").stream().map(Holder::new).toList();
  }

  @Override
  public String toString() {
    return json.toString();
  }
}
