'use strict';

// Not the globals, which an application's tests may replace with fake timers.
const { clearTimeout, setImmediate, setTimeout } = require('node:timers');
const { performance } = require('node:perf_hooks');

/** A longer timeout would fire at once. */
const MAX_TIMEOUT_MS = 2 ** 31 - 1;
/** The pause before lead or schedule tries again after a loss. */
const CAMPAIGN_PAUSE_MS = 250;

/** Returns the monotonic time in milliseconds. */
const now = () => performance.now();

/**
 * Resolves after the event loop has polled its sockets. Timers run before that poll, so after
 * a blocked loop they would overlook data that arrived in time.
 * @returns {Promise<void>}
 */
const pendingInput = () => new Promise((resolve) => setImmediate(() => setImmediate(resolve)));

/**
 * Calls back at the given time, unless pending input leads to a cancellation.
 * @param {number} time
 * @param {() => void} callback
 * @returns {() => void} cancels the call
 */
function alarm(time, callback) {
  let canceled = false;
  const schedule = () => setTimeout(fire, Math.min(Math.max(time - now(), 1), MAX_TIMEOUT_MS));
  let timer = schedule();

  async function fire() {
    await pendingInput();
    if (canceled) return;
    if (now() >= time) callback();
    else timer = schedule();
  }

  return () => {
    canceled = true;
    clearTimeout(timer);
  };
}

/**
 * Many locks can share a signal, and Node.js warns about more than ten listeners.
 * @type {WeakMap<AbortSignal, Set<() => void>>}
 */
const abortCallbacks = new WeakMap();

/**
 * Calls back when the signal is aborted, or at once if it already is.
 * @param {AbortSignal | undefined} signal
 * @param {() => void} callback
 * @returns {() => void} cancels the call
 */
function onAbort(signal, callback) {
  if (!signal) return () => {};
  if (signal.aborted) callback();

  const callbacks = abortCallbacks.get(signal) || new Set();
  if (!abortCallbacks.has(signal)) {
    abortCallbacks.set(signal, callbacks);
    signal.addEventListener('abort', () => callbacks.forEach((call) => call()), { once: true });
  }
  callbacks.add(callback);
  return () => callbacks.delete(callback);
}

/** @param {AbortSignal | undefined} signal */
function throwIfAborted(signal) {
  if (signal && signal.aborted) throw signal.reason;
}

/**
 * @param {number} ms
 * @param {AbortSignal} [signal]
 */
async function sleep(ms, signal) {
  /** @type {(() => void)[]} */
  let cleanups = [];
  await new Promise((resolve) => {
    const wake = () => resolve(undefined);
    cleanups = [alarm(now() + ms, wake), onAbort(signal, wake)];
  });
  cleanups.forEach((cleanup) => cleanup());
  throwIfAborted(signal);
}

/**
 * Returns the pause before the next retry.
 * @param {number} failures the number of earlier pauses
 */
function backoff(failures) {
  return Math.min(50 * 2 ** failures, 1000) * (0.5 + Math.random() / 2);
}

module.exports = { CAMPAIGN_PAUSE_MS, alarm, backoff, now, onAbort, pendingInput, sleep, throwIfAborted };
