'use strict';

const { UnavailableError, codeOf } = require('./errors');
const { call } = require('./exchange');
const { checkString, duration } = require('./options');
const { outagesOf, warn } = require('./outage');
const { now, onAbort, throwIfAborted } = require('./time');

const RESPONSE_TIMEOUT_MS = 15 * 1000;
const MAX_REQUESTS = 8;

/**
 * @typedef {object} Tick
 * @property {string} id
 * @property {string} note
 * @property {number} waitUntil the end of the wait for both locks
 * @property {number} keepMs
 */

/** Schedules wake at the same moments, and would each open a connection to the sidecar. */
class RequestLimit {
  constructor() {
    this.active = 0;
    /** @type {Set<() => void>} */
    this.waiters = new Set();
  }

  /**
   * @template T
   * @param {AbortSignal | undefined} signal
   * @param {() => Promise<T>} request
   */
  async run(signal, request) {
    throwIfAborted(signal);
    if (this.active < MAX_REQUESTS) this.active++;
    else await this.awaitTurn(signal);

    try {
      return await request();
    } finally {
      const [next] = this.waiters;
      if (next) next();
      else this.active--;
    }
  }

  /**
   * @param {AbortSignal | undefined} signal
   * @returns {Promise<void>}
   */
  awaitTurn(signal) {
    return new Promise((resolve, reject) => {
      const start = () => {
        this.waiters.delete(start);
        ignoreSignal();
        resolve();
      };
      const ignoreSignal = onAbort(signal, () => {
        this.waiters.delete(start);
        reject(signal && signal.reason);
      });
      this.waiters.add(start);
    });
  }
}

/** @type {Map<string, RequestLimit>} */
const limitsByUrl = new Map();

/** Asks the sidecar which tick of a schedule is due. The client reads no wall clock. */
class Ticks {
  /**
   * @param {import('./settings').Settings} settings
   * @param {string} key
   * @param {string} cron
   * @param {import('..').ScheduleOptions} options
   */
  constructor(settings, key, cron, { signal, maxDelayMs, ttlMs, maxHoldMs, note }) {
    this.settings = settings;
    this.key = checkString('key', key);
    this.signal = signal;
    this.params = {
      cron: checkString('cron', cron),
      max_delay: duration(maxDelayMs),
      ttl: duration(ttlMs),
      max_hold: duration(maxHoldMs),
      note,
    };
    /**
     * Ticks up to this time are no longer wanted. It is undefined until the first successful response.
     * @type {string | undefined}
     */
    this.after = undefined;
    this.hasFailed = false;
    this.limit = limitsByUrl.get(settings.url) || new RequestLimit();
    limitsByUrl.set(settings.url, this.limit);
  }

  /**
   * Returns the tick that is due, or else the milliseconds to sleep.
   * @returns {Promise<Tick | number>}
   */
  async ask() {
    const { after, due, sleep_ms, dropped } = Object(await this.limit.run(this.signal, () => this.get()));
    if (typeof after !== 'string' || !(due || sleep_ms > 0)) {
      throw new UnavailableError({ title: `invalid response from ${this.settings.url}`, detail: 'check that it is a sidecar' });
    }

    this.after = after;
    if (dropped) this.warn(dropped);
    return due ? { id: due.id, note: due.note, waitUntil: now() + due.wait_ms, keepMs: due.keep_ms } : sleep_ms;
  }

  /** The sidecar can respond without its store, so a response ends only an outage that this request has met. */
  async get() {
    const { settings, key, signal } = this;
    const params = { ...this.params, after: this.after };
    try {
      const response = await call(settings, { method: 'GET', route: 'schedules', key, params, timeoutMs: RESPONSE_TIMEOUT_MS, signal });
      if (this.hasFailed) outagesOf(settings).succeeded();
      this.hasFailed = false;
      return response;
    } catch (error) {
      this.hasFailed = true;
      if (codeOf(error) !== 'not_found') throw error;
      const title = `the sidecar at ${settings.url} is older than 0.7.0`;
      throw new UnavailableError({ status: 404, code: 'not_found', title, detail: 'upgrade it to use schedule' });
    }
  }

  /** @param {string} message */
  warn(message) {
    warn(`schedule ${JSON.stringify(this.key)}: ${message}`);
  }
}

module.exports = { Ticks };
