package io.github.locksidecar;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;

/**
 * The idle connections to one sidecar, shared by all its clients. There is no limit on connections
 * in use, so waiters cannot block a release.
 */
final class Pool {
  private static final int MAX_IDLE = 64;
  private static final double IDLE_TIMEOUT_MS = 60_000;
  private static final Map<String, Pool> POOLS = new ConcurrentHashMap<>();

  private final Deque<Idle> idle = new ArrayDeque<>();

  private static final class Idle {
    Connection connection;
    Future<?> expiry;
  }

  static Pool of(Endpoint endpoint) {
    return POOLS.computeIfAbsent(endpoint.url, url -> new Pool());
  }

  /** Returns the most recently used connection, or null. */
  synchronized Connection take() {
    Idle entry = idle.pollLast();
    if (entry == null) {
      return null;
    }
    entry.expiry.cancel(false);
    return entry.connection;
  }

  synchronized void put(Connection connection) {
    if (idle.size() == MAX_IDLE) {
      connection.close();
      return;
    }

    var entry = new Idle();
    entry.connection = connection;
    entry.expiry = Background.schedule(IDLE_TIMEOUT_MS, () -> expire(entry));
    idle.addLast(entry);
  }

  private synchronized void expire(Idle entry) {
    if (idle.remove(entry)) {
      entry.connection.close();
    }
  }
}
