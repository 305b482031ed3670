package io.github.locksidecar;

import java.util.OptionalLong;

/**
 * Finds out why a validity is going to end. The client's timer fires before the sidecar names the
 * cause, and the event draining does not tell a shutdown from a drain.
 */
final class ExpiryCause {
  private static final String VALID_UNTIL = "valid_until_boottime_ms";

  private Json latest;
  private boolean draining;
  private boolean shortened; // by a shutdown

  ExpiryCause(Json grant) {
    latest = grant;
  }

  void observe(Exchange.Event event) {
    OptionalLong validUntil = event.data.number(VALID_UNTIL);
    if (validUntil.isEmpty()) {
      return;
    }
    if (event.name.equals("draining")) {
      draining = true;
      shortened |= validUntil.getAsLong() < latest.number(VALID_UNTIL).orElse(0);
    }
    latest = event.data;
  }

  String name() {
    boolean hasOtherCause =
        latest.string("state").equals("at_risk") || latest.number("max_hold_ms").orElse(0) > 0;
    return shortened || (draining && !hasOtherCause) ? "shutdown" : "expired";
  }
}
