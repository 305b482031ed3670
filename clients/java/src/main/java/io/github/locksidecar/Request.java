package io.github.locksidecar;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URLEncoder;
import java.util.Objects;
import java.util.StringJoiner;

/** The method and target of a request. All parameters are in the query string. */
final class Request {
  private final String method;
  private final String path;
  private final StringJoiner query = new StringJoiner("&");

  Request(String method, String route, String key) {
    this(method, "/" + route + "/" + encode("key", Objects.requireNonNull(key, "the key is null")));
  }

  private Request(String method, String path) {
    this.method = method;
    this.path = path;
  }

  /** Returns the request for the sidecar's status, without any locks. */
  static Request status() {
    return new Request("GET", "/").with("limit", 0);
  }

  /** Adds a parameter, unless the value is null. */
  Request with(String name, Object value) {
    if (value != null) {
      query.add(name + "=" + encode(name, value.toString()));
    }
    return this;
  }

  /** Adds a duration, unless it is null. */
  Request withMillis(String name, Double ms) {
    return ms == null ? this : with(name, (long) Math.ceil(ms) + "ms");
  }

  String line() {
    return method + " " + path + "?" + query + " HTTP/1.1";
  }

  private static String encode(String name, String text) {
    // URLEncoder would substitute a question mark, and so merge different keys.
    if (!UTF_8.newEncoder().canEncode(text)) {
      throw new InvalidRequestException(name, "it contains an unpaired surrogate");
    }
    return URLEncoder.encode(text, UTF_8).replace("+", "%20");
  }
}
