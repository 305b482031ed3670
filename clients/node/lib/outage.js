'use strict';

const process = require('node:process');

const { NoResponseError } = require('./errors');
const { call } = require('./exchange');
const { alarm, now } = require('./time');

/** A waiting request probes after each delay, unless the client has done so within the interval. */
const PROBE_DELAY_MS = 5 * 1000;
const PROBE_INTERVAL_MS = 10 * 1000;
const PROBE_TIMEOUT_MS = 10 * 1000;
/** Limits the log if failures and successes alternate. */
const MIN_WARNING_INTERVAL_MS = 10 * 1000;

/** Reports the start and the end of an outage that calls are waiting out. */
class OutageLog {
  /** @param {import('./settings').Settings} settings */
  constructor(settings) {
    this.settings = settings;
    /** @type {Set<string>} the kinds of failure that were logged in this outage */
    this.kinds = new Set();
    this.warnedAt = -Infinity;
    this.probedAt = -Infinity;
  }

  /**
   * Logs each kind of failure once in an outage, so that the first does not hide a later one.
   * @param {string} kind
   * @param {string} cause
   */
  failed(kind, cause) {
    if (this.kinds.has(kind) || now() - this.warnedAt < MIN_WARNING_INTERVAL_MS) return;
    const state = this.kinds.size === 0 ? 'unavailable; still waiting for' : 'still unavailable at';
    this.kinds.add(kind);
    this.warnedAt = now();
    warn(`locks are ${state} ${this.settings.url}: ${cause}`);
  }

  succeeded() {
    if (this.kinds.size === 0) return;
    this.kinds.clear();
    warn(`locks are available again at ${this.settings.url}`);
  }

  /**
   * Checks the sidecar and its store. A queued request gets no response, so it shows neither a
   * failure nor a recovery.
   * @returns {() => void} stops the checks
   */
  probeWhileWaiting() {
    let waiting = true;
    const tick = async () => {
      if (now() - this.probedAt >= PROBE_INTERVAL_MS) await this.probe(() => waiting);
      if (waiting) cancel = alarm(now() + PROBE_DELAY_MS, tick);
    };
    let cancel = alarm(now() + PROBE_DELAY_MS, tick);

    return () => {
      waiting = false;
      cancel();
    };
  }

  /**
   * Reads the status, which unlike the holders needs no request to a Kubernetes API server.
   * @param {() => boolean} isWaiting false if the waiting request has a newer result
   */
  async probe(isWaiting) {
    this.probedAt = now();
    try {
      const { store } = await call(this.settings, { method: 'GET', params: { limit: 0 }, timeoutMs: PROBE_TIMEOUT_MS });
      if (!isWaiting()) return;
      if (store === 'ok') this.succeeded();
      else this.failed('status', store);
    } catch (error) {
      // A refusal says nothing about the waiting request.
      if (isWaiting() && error instanceof NoResponseError) this.failed(error.code, error.message);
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

/** @param {string} message */
function warn(message) {
  process.emitWarning(message, 'LocksidecarWarning');
}

module.exports = { outagesOf, warn };
