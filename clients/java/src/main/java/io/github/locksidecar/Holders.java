package io.github.locksidecar;

import java.util.List;

/** The state of a key and its holders in all pods. It can be out of date. */
public final class Holders {
  private final Json json;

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
