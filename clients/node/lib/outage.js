'use strict';

const process = require('node:process');

const { isTemporary } = require('./errors');
const { call } = require('./exchange');
const { alarm, now } = require('./time');

/** How often a client whose requests are waiting checks the sidecar. */
const PROBE_INTERVAL_MS = 5 * 1000;
const PROBE_TIMEOUT_MS = 10 * 1000;
/** Limits the log if failures and successes alternate. */
const MIN_WARNING_INTERVAL_MS = 10 * 1000;

const STATE_UNKNOWN = "the sidecar cannot read the lock from its store; the sidecar's log has the cause";

/** Reports the start and the end of an outage that calls are waiting out. */
class OutageLog {
  /** @param {import('./settings').Settings} settings */
  constructor(settings) {
    this.settings = settings;
    this.failing = false;
    this.warnedAt = -Infinity;
    this.probedAt = -Infinity;
  }

  /** @param {string} cause */
  failed(cause) {
    if (this.failing || now() - this.warnedAt < MIN_WARNING_INTERVAL_MS) return;
    this.failing = true;
    this.warnedAt = now();
    process.emitWarning(`locks are unavailable; still waiting for ${this.settings.url}: ${cause}`, 'LocksidecarWarning');
  }

  succeeded() {
    if (!this.failing) return;
    this.failing = false;
    process.emitWarning(`locks are available again at ${this.settings.url}`, 'LocksidecarWarning');
  }

  /**
   * Checks the sidecar and its store. A queued request gets no response, so it shows neither a
   * failure nor a recovery.
   * @param {string} key
   * @returns {() => void} stops the checks
   */
  probeWhileWaiting(key) {
    let waiting = true;
    const tick = async () => {
      if (now() - this.probedAt >= PROBE_INTERVAL_MS) await this.probe(key, () => waiting);
      if (waiting) cancel = alarm(now() + PROBE_INTERVAL_MS, tick);
    };
    let cancel = alarm(now() + PROBE_INTERVAL_MS, tick);

    return () => {
      waiting = false;
      cancel();
    };
  }

  /**
   * @param {string} key
   * @param {() => boolean} isWaiting false if the waiting request has a newer result
   */
  async probe(key, isWaiting) {
    this.probedAt = now();
    try {
      const { state } = await call(this.settings, { method: 'GET', route: 'holders', key, timeoutMs: PROBE_TIMEOUT_MS });
      if (!isWaiting()) return;
      if (state === 'unknown') this.failed(STATE_UNKNOWN);
      else this.succeeded();
    } catch (error) {
      if (isWaiting() && isTemporary(error)) this.failed(Object(error).message);
    }
  }
}

/** @type {WeakMap<import('./settings').Settings, OutageLog>} */
const logs = new WeakMap();

/**
 * Returns the log of the client with these settings.
 * @param {import('./settings').Settings} settings
 */
function outagesOf(settings) {
  const log = logs.get(settings) || new OutageLog(settings);
  logs.set(settings, log);
  return log;
}

module.exports = { outagesOf };
