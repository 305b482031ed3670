package io.github.locksidecar;

import java.io.IOException;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;

/**
 * Connections to one sidecar, shared by all its clients. There is no limit on connections in use,
 * so waiters cannot block a release.
 *
 * <p>Streams never use the connections for short requests, so that a process that has run out of
 * file descriptors can still record finished work.
 */
final class Pool {
  private static final int MAX_IDLE = 64;
  private static final double IDLE_TIMEOUT_MS = 60_000;
  private static final long CONNECT_PAUSE_MS = 500;

  /** Shorter than the idle timeout by more than the interval of a stream's keep-alive comments. */
  private static final double REFRESH_INTERVAL_MS = 30_000;

  private static final Map<String, Pool> CALLS = new ConcurrentHashMap<>();
  private static final Map<String, Pool> STREAMS = new ConcurrentHashMap<>();

  private final Endpoint endpoint;
  private final boolean isForCalls;
  private final Set<Connection> open = ConcurrentHashMap.newKeySet(); // idle or in use

  // Guarded by this.
  private final Deque<Idle> idle = new ArrayDeque<>();
  private double usedAt = Double.NEGATIVE_INFINITY;

  private static final class Idle {
    Connection connection;
    Future<?> expiry;
  }

  private Pool(Endpoint endpoint, boolean isForCalls) {
    this.endpoint = endpoint;
    this.isForCalls = isForCalls;
  }

  static Pool forCalls(Endpoint endpoint) {
    return CALLS.computeIfAbsent(endpoint.url, url -> new Pool(endpoint, true));
  }

  static Pool forStreams(Endpoint endpoint) {
    return STREAMS.computeIfAbsent(endpoint.url, url -> new Pool(endpoint, false));
  }

  Connection connect() throws IOException {
    Connection connection = Connection.open(endpoint, open::remove);
    open.add(connection);
    return connection;
  }

  boolean isEmpty() {
    return open.isEmpty();
  }

  /** Waits briefly for an idle connection. Returns false if none is to be expected. */
  synchronized boolean awaitIdle() throws InterruptedException {
    if (!isForCalls || isEmpty()) {
      return false;
    }
    if (idle.isEmpty()) {
      wait(CONNECT_PAUSE_MS);
    }
    return true;
  }

  /** Reports whether the caller must send a request to keep a connection open. */
  synchronized boolean claimRefresh() {
    if (Background.now() - usedAt < REFRESH_INTERVAL_MS) {
      return false;
    }
    usedAt = Background.now();
    return true;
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
    usedAt = Background.now();
    if (idle.size() == MAX_IDLE) {
      connection.close();
      return;
    }

    var entry = new Idle();
    entry.connection = connection;
    entry.expiry = Background.schedule(IDLE_TIMEOUT_MS, () -> expire(entry));
    idle.addLast(entry);
    notify();
  }

  private synchronized void expire(Idle entry) {
    if (idle.remove(entry)) {
      entry.connection.close();
    }
  }
}
