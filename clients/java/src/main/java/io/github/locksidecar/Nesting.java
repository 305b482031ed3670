package io.github.locksidecar;

import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** Remembers which thread works under each open lock, to warn if it waits for itself. */
final class Nesting {
  /** The limits of the open locks, by sidecar, key and thread. */
  private static final Map<List<Object>, List<Integer>> LIMITS = new HashMap<>();

  private Nesting() {}

  /** Attributes a lock to this thread until the result is run. */
  static Runnable enter(Sidecar sidecar, String key, Integer limit) {
    List<Object> holder = holder(sidecar, key);
    synchronized (LIMITS) {
      LIMITS.computeIfAbsent(holder, absent -> new ArrayList<>()).add(limit);
    }

    return () -> {
      synchronized (LIMITS) {
        LIMITS.get(holder).remove(limit);
        LIMITS.remove(holder, List.of());
      }
    };
  }

  /** It cannot throw instead, because the thread may have passed its lock to another. */
  static void warnIfSelfBlocked(Sidecar sidecar, String key, int limit) {
    synchronized (LIMITS) {
      List<Integer> held = LIMITS.get(holder(sidecar, key));
      if (held == null || held.size() < Math.min(limit, Collections.min(held))) {
        return;
      }
    }
    sidecar.logger.log(
        System.Logger.Level.WARNING,
        "the thread \"" + Thread.currentThread().getName() + "\" waits for the lock \"" + key
            + "\", which it already holds; locks are not reentrant, so the wait can succeed only"
            + " if another thread closes that lock");
  }

  private static List<Object> holder(Sidecar sidecar, String key) {
    return List.of(sidecar.endpoint.url, key, Thread.currentThread());
  }
}
