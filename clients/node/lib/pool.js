'use strict';

const http = require('node:http');

const { alarm, now } = require('./time');

const IDLE_TIMEOUT_MS = 60 * 1000;
/** Shorter than the idle timeout by more than the interval of a stream's keep-alive comments. */
const REFRESH_INTERVAL_MS = 30 * 1000;
const CONNECT_PAUSE_MS = 1000;

/**
 * Connections to one sidecar. Unlike the global agent and fetch, a private agent uses no proxy
 * and has no limit on open connections, so waiters cannot block a release.
 */
class Pool {
  constructor() {
    // The timeout closes only idle connections.
    this.agent = new http.Agent({ keepAlive: true, maxFreeSockets: 64, timeout: IDLE_TIMEOUT_MS, noDelay: true });
    /** @type {Set<object>} */
    this.open = new Set();
    this.usedAt = -Infinity;
    /** @type {Set<() => void>} */
    this.waiters = new Set();
  }

  /** @param {any} socket a connection that has carried a response */
  markUsed(socket) {
    this.usedAt = now();
    if (this.open.has(socket) || socket.destroyed) return;
    this.open.add(socket);
    socket.once('close', () => this.open.delete(socket));
  }

  isEmpty() {
    return this.open.size === 0;
  }

  /**
   * Waits briefly for another request to end.
   * @returns {Promise<void>}
   */
  awaitIdle() {
    return new Promise((resolve) => {
      const wake = () => {
        this.waiters.delete(wake);
        cancel();
        resolve();
      };
      const cancel = alarm(now() + CONNECT_PAUSE_MS, wake);
      this.waiters.add(wake);
    });
  }

  wakeNext() {
    const [wake] = this.waiters;
    if (wake) wake();
  }

  /** Reports whether the caller must send a request to keep a connection open. */
  claimRefresh() {
    if (now() - this.usedAt < REFRESH_INTERVAL_MS) return false;
    this.usedAt = now();
    return true;
  }
}

/**
 * Streams never use the connections for short requests, so that a process that has run out of
 * file descriptors can still record finished work.
 * @typedef {{ calls: Pool, streams: Pool }} Pools
 */

/** @type {Map<string, Pools>} */
const poolsByUrl = new Map();

/**
 * Returns the pools that all clients of a sidecar share.
 * @param {string} url
 */
function poolsOf(url) {
  const pools = poolsByUrl.get(url) || { calls: new Pool(), streams: new Pool() };
  poolsByUrl.set(url, pools);
  return pools;
}

module.exports = { poolsOf };
