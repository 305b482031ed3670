package io.github.locksidecar;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.util.concurrent.Future;

/** One request and its response. One thread reads; any thread may close it or set its timeout. */
final class Exchange implements AutoCloseable {
  static final double NO_TIMEOUT = Double.POSITIVE_INFINITY;

  private static final int MAX_BODY_BYTES = 16 << 20;

  private final Sidecar sidecar;
  private final Pool pool;
  private Response response;

  // Guarded by this.
  private Connection connection; // null once it is closed or back in the pool
  private Future<?> timer;
  private double deadline = NO_TIMEOUT;
  private boolean timedOut;

  /** A server-sent event. A comment has an empty name. */
  static final class Event {
    final String name;
    final Json data;

    Event(String name, Json data) {
      this.name = name;
      this.data = data;
    }
  }

  Exchange(Sidecar sidecar, Pool pool) {
    this.sidecar = sidecar;
    this.pool = pool;
  }

  /** Sends the request, reads the header of the response, and throws unless it is a success. */
  void send(String request, double timeoutMs) throws InterruptedException {
    double connectBy = Background.now() + timeoutMs;
    try {
      while (response == null) {
        // After a wait for a connection, the timeout must not end just after a release was sent.
        setTimeout(timeoutMs);
        Connection idle = pool.take();
        if (idle == null || !transmitOnIdle(idle, request)) {
          transmitOnNew(request, connectBy);
        }
      }
    } catch (IOException e) {
      throw failure(e);
    }

    if (status() < 200 || status() > 299) {
      throw problem();
    }
  }

  /** Sends nothing if connecting fails and the pool can provide a connection instead. */
  private void transmitOnNew(String request, double connectBy)
      throws IOException, InterruptedException {
    Connection fresh;
    try {
      fresh = pool.connect();
    } catch (IOException e) {
      boolean isLate = Background.now() >= connectBy;
      if (isLate || Thread.currentThread().isInterrupted() || !pool.awaitIdle()) {
        throw e;
      }
      return;
    }
    response = new Response(fresh, transmit(fresh, request));
  }

  /** Returns false if the sidecar has closed the connection. */
  private boolean transmitOnIdle(Connection idle, String request) throws IOException {
    String statusLine;
    try {
      statusLine = transmit(idle, request);
    } catch (IOException e) {
      if (hasTimedOut() || Thread.currentThread().isInterrupted()) {
        throw e;
      }
      idle.close();
      return false;
    }

    response = new Response(idle, statusLine);
    return true;
  }

  private String transmit(Connection next, String request) throws IOException {
    synchronized (this) {
      connection = next;
      if (timedOut) {
        next.close();
      }
    }
    next.write(request);
    return next.readLine();
  }

  private LockException problem() throws InterruptedException {
    if (response.header("content-type").startsWith("application/problem+json")) {
      return Problem.toException(status(), readJson());
    }
    String title = "unexpected response " + status() + " from " + sidecar.endpoint.url;
    return new UnavailableException(new Problem(status(), "", title, ""));
  }

  int status() {
    return response.status;
  }

  Json readJson() throws InterruptedException {
    byte[] body;
    try {
      body = response.readNBytes(MAX_BODY_BYTES);
    } catch (IOException e) {
      throw failure(e);
    }

    recycle();
    return status() == 204 ? Json.EMPTY : JsonParser.parse(new String(body, UTF_8));
  }

  /** Returns the next event, or null at the end of the stream. */
  Event nextEvent() throws InterruptedException {
    String name = "";
    Json data = Json.EMPTY;
    for (String line = nextLine(); line != null; line = nextLine()) {
      if (line.isEmpty()) {
        return new Event(name, data);
      } else if (line.startsWith("event: ")) {
        name = line.substring("event: ".length());
      } else if (line.startsWith("data: ")) {
        data = JsonParser.parse(line.substring("data: ".length()));
      }
    }

    recycle();
    return null;
  }

  private String nextLine() throws InterruptedException {
    try {
      byte[] line = Connection.readLine(response);
      return line == null ? null : new String(line, UTF_8);
    } catch (IOException e) {
      throw failure(e);
    }
  }

  private LockException failure(IOException cause) throws InterruptedException {
    if (Thread.interrupted()) {
      throw new InterruptedException();
    }
    String detail = hasTimedOut() ? "timed out" : cause.toString();
    var failure = new NoResponseException(sidecar.endpoint.url, detail);
    failure.initCause(cause);
    return failure;
  }

  /** Replaces the timeout, after which the connection is closed. */
  synchronized void setTimeout(double ms) {
    if (timer != null) {
      timer.cancel(false);
    }
    deadline = Background.now() + ms;
    timer = ms == NO_TIMEOUT ? null : Background.schedule(ms, this::checkDeadline);
  }

  private synchronized void checkDeadline() {
    if (Background.now() >= deadline) { // a canceled timer can still run
      timedOut = true;
      close();
    }
  }

  synchronized boolean hasTimedOut() {
    return timedOut;
  }

  private synchronized void recycle() {
    if (connection != null && response.isReusable()) {
      pool.put(connection);
      connection = null;
    }
  }

  /** Closes the connection, unless a complete response has returned it to the pool. */
  @Override
  public synchronized void close() {
    setTimeout(NO_TIMEOUT);
    if (connection != null) {
      connection.close();
      connection = null;
    }
  }
}
