package io.github.locksidecar;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;

/** A JSON object. A member of an unexpected type counts as missing. */
final class Json {
  static final Json EMPTY = new Json(Map.of());

  private final Map<String, Object> members;

  Json(Map<String, Object> members) {
    this.members = members;
  }

  String string(String name) {
    return members.get(name) instanceof String ? (String) members.get(name) : "";
  }

  OptionalLong number(String name) {
    Object value = members.get(name);
    return value instanceof Long ? OptionalLong.of((Long) value) : OptionalLong.empty();
  }

  Optional<Json> object(String name) {
    return Optional.ofNullable(members.get(name)).filter(Json.class::isInstance)
        .map(Json.class::cast);
  }

  List<Json> objects(String name) {
    List<?> values = members.get(name) instanceof List ? (List<?>) members.get(name) : List.of();
    return values.stream().filter(Json.class::isInstance).map(Json.class::cast).toList();
  }

  @Override
  public String toString() {
    return members.toString();
  }
}
