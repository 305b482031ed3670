package io.github.locksidecar;

import java.time.Instant;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;

/** A holder of a lock, in any pod. */
public final class Holder {
  final Json json;

  /** Creates a holder for a test. */
  public Holder(String pod, String note, long fencingToken) {
    this(new Json(Map.of("pod", pod, "note", note, "fencing_token", fencingToken)));
  }

  Holder(Json json) {
    this.json = json;
  }

  /** Returns the holder's pod or host. It is empty for another program's lock. */
  public String pod() {
    return json.string("pod");
  }

  /** Returns the holder's note, which may be empty. */
  public String note() {
    return json.string("note");
  }

  /** Returns the time of the grant, if it is known. */
  public Optional<Instant> since() {
    return Optional.of(json.string("since")).filter(text -> !text.isEmpty()).map(Instant::parse);
  }

  /** Returns the holder's fencing token, if it is known. */
  public OptionalLong fencingToken() {
    return json.number("fencing_token");
  }

  @Override
  public String toString() {
    return json.toString();
  }
}
