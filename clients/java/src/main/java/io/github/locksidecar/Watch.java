package io.github.locksidecar;

/** Reads the changes of a key's holders, and reconnects after temporary failures. */
final class Watch implements AutoCloseable {
  /** Three times the interval of a stream's keep-alive comments. */
  private static final double SILENCE_TIMEOUT_MS = 30_000;

  private final Sidecar sidecar;
  private final Request request;
  private final Backoff backoff = new Backoff();
  private Exchange stream; // null while disconnected

  Watch(Sidecar sidecar, String key) {
    this.sidecar = sidecar;
    this.request = new Request("GET", "holders", key);
  }

  Holders next() throws InterruptedException {
    while (true) {
      Exchange.Event event = nextEvent();
      if (event == null) {
        close();
        backoff.pause(Double.POSITIVE_INFINITY);
      } else if (event.name.equals("holders")) {
        backoff.reset();
        sidecar.outages.succeeded();
        stream.setTimeout(Exchange.NO_TIMEOUT); // the listener may be slow
        return new Holders(event.data);
      }
    }
  }

  /** Returns null if the stream has ended or has failed temporarily. */
  private Exchange.Event nextEvent() throws InterruptedException {
    try {
      if (stream == null) {
        stream = sidecar.stream(request, SILENCE_TIMEOUT_MS);
      }
      stream.setTimeout(SILENCE_TIMEOUT_MS);
      return stream.nextEvent();
    } catch (LockException e) {
      if (!e.isTemporary()) {
        throw e;
      }
      sidecar.outages.failed(e.code(), e.getMessage());
      return null;
    }
  }

  @Override
  public void close() {
    if (stream != null) {
      stream.close();
      stream = null;
    }
  }
}
