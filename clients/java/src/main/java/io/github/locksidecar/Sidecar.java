package io.github.locksidecar;

import java.util.function.Supplier;

/** Sends requests to one sidecar. */
final class Sidecar {
  final Endpoint endpoint;
  final Pool pool;

  private final Supplier<String> token;

  /** The token is read for each request, so that it can be rotated. */
  Sidecar(String url, Supplier<String> token) {
    this.endpoint = Endpoint.parse(url);
    this.pool = Pool.of(endpoint);
    this.token = token;
  }

  /** Returns the body of a successful response. */
  Json call(Request request, double timeoutMs) throws InterruptedException {
    try (Exchange exchange = send(request, "application/json", timeoutMs)) {
      return exchange.readJson();
    }
  }

  /** Returns a successful response whose events the caller reads. The timeout keeps running. */
  Exchange stream(Request request, double timeoutMs) throws InterruptedException {
    return send(request, "text/event-stream", timeoutMs);
  }

  private Exchange send(Request request, String accept, double timeoutMs)
      throws InterruptedException {
    String secret = token.get();
    String header =
        request.line()
            + "\r\nHost: " + endpoint.hostHeader
            + "\r\nAccept: " + accept
            + (secret.isEmpty() ? "" : "\r\nAuthorization: Bearer " + secret)
            + "\r\nConnection: keep-alive\r\nContent-Length: 0\r\n\r\n";

    var exchange = new Exchange(this);
    try {
      exchange.setTimeout(timeoutMs);
      exchange.send(header);
      return exchange;
    } catch (InterruptedException | RuntimeException | Error e) {
      exchange.close();
      throw e;
    }
  }
}
