'use strict';

const http = require('node:http');

const { InvalidRequestError, NoResponseError, UnavailableError, fromProblem } = require('./errors');
const { peek } = require('./peek');
const { alarm, now, onAbort, throwIfAborted } = require('./time');

/** Bounds memory use if the server is not a sidecar. */
const MAX_TEXT_LENGTH = 16 << 20;

/**
 * @typedef {object} Request
 * @property {string} method
 * @property {'locks' | 'holders' | 'schedules' | 'last-success'} [route] absent for the status
 * @property {string} [key]
 * @property {Record<string, string | number | boolean | undefined>} [params]
 * @property {boolean} [stream]
 * @property {number} timeoutMs
 * @property {AbortSignal} [signal]
 */

/** One request and its response. The timeout and the signal apply until detach or close. */
class Exchange {
  /**
   * @param {import('./settings').Settings} settings
   * @param {Request} request
   */
  constructor(settings, request) {
    this.settings = settings;
    this.request = request;
    this.pool = request.stream ? settings.pools.streams : settings.pools.calls;
    /** @type {any} */
    this.outgoing = undefined;
    /** @type {any} */
    this.response = undefined;
    /**
     * Why this side ended the exchange.
     * @type {{ error: unknown } | undefined}
     */
    this.failure = undefined;
    this.cancelTimeout = () => {};
    this.ignoreSignal = () => {};
  }

  /** Sends the request, and returns the status of a successful response. */
  async send() {
    const { signal, timeoutMs } = this.request;
    throwIfAborted(signal);
    const options = { ...requestOptions(this.settings, this.request), agent: this.pool.agent };
    this.setTimeout(timeoutMs);
    this.ignoreSignal = onAbort(signal, () => this.fail(signal && signal.reason));

    const connectBy = now() + timeoutMs;
    while (!this.response) {
      try {
        this.response = await this.transmit(options);
      } catch (error) {
        // The sidecar may have closed an idle connection.
        const wasIdle = this.outgoing && this.outgoing.reusedSocket;
        if (!wasIdle && now() < connectBy && this.canAwaitConnection(error)) await this.awaitConnection();
        else if (!wasIdle) throw this.explain(error);
        if (this.failure) throw this.failure.error;
      }
    }
    this.pool.markUsed(this.response.socket);

    /** @type {number} */
    const status = this.response.statusCode;
    if (status >= 200 && status <= 299) return status;
    throw await this.problem(status);
  }

  /**
   * Reports whether a short request that could not connect can wait for an open connection.
   * @param {any} error
   */
  canAwaitConnection(error) {
    return ['connect', 'getaddrinfo'].includes(error.syscall) && !this.request.stream && !this.pool.isEmpty();
  }

  /** The timeout starts again, or it could end just after a release has been sent. */
  async awaitConnection() {
    this.cancelTimeout();
    await this.pool.awaitIdle();
    this.setTimeout(this.request.timeoutMs);
  }

  /** @param {object} options */
  transmit(options) {
    this.outgoing = undefined;
    return new Promise((resolve, reject) => {
      this.outgoing = http.request(options, resolve).on('error', reject).end();
    });
  }

  /** @param {number} status */
  async problem(status) {
    const text = await this.text();
    if (!/^application\/problem\+json/.test(this.response.headers['content-type'])) {
      return new UnavailableError({ status, title: `unexpected response ${status} from ${this.settings.url}` });
    }
    return fromProblem({ ...this.parse(text), status });
  }

  async text() {
    let text = '';
    for await (const chunk of this.chunks()) text = this.limit(text + chunk);
    return text;
  }

  /**
   * Yields the server-sent events. A comment has an empty name.
   * @returns {AsyncGenerator<{ name: string, data: any }, void, undefined>}
   */
  async *events() {
    let rest = '';
    for await (const chunk of this.chunks()) {
      const blocks = this.limit(rest + chunk).split('\n\n');
      rest = blocks.pop() || '';
      for (const block of blocks) {
        const name = /(?:^|\n)event: ([^\n]*)/.exec(block);
        const data = /(?:^|\n)data: ([^\n]*)/.exec(block);
        yield name && data ? { name: name[1], data: this.parse(data[1]) } : { name: '', data: {} };
      }
    }
  }

  /**
   * Returns the complete events that the event loop has not read yet, and whether the connection
   * has ended. events still yields them.
   * @returns {{ events: { name: string, data: any }[], closed: boolean }}
   */
  peek() {
    const { text, closed } = peek(this.response.socket);
    const matches = [...text.matchAll(/^event: (.*)\ndata: (.*)\n\n/gm)];
    try {
      return { events: matches.map(([, name, data]) => ({ name, data: this.parse(data) })), closed };
    } catch {
      return { events: [], closed }; // events reports it
    }
  }

  /** @returns {AsyncGenerator<string, void, undefined>} */
  async *chunks() {
    try {
      yield* this.response.setEncoding('utf8');
    } catch (error) {
      throw this.explain(error);
    }
  }

  /** @param {string} text */
  limit(text) {
    if (text.length > MAX_TEXT_LENGTH) throw this.notSidecar();
    return text;
  }

  /** @param {string} text */
  parse(text) {
    try {
      return Object(JSON.parse(text));
    } catch {
      throw this.notSidecar();
    }
  }

  notSidecar() {
    return new UnavailableError({ title: `invalid response from ${this.settings.url}`, detail: 'check that it is a sidecar' });
  }

  /**
   * Returns the error to report for a broken connection.
   * @param {any} cause an error or a text
   */
  explain(cause) {
    if (this.failure) return this.failure.error;
    const detail = cause.message || cause.code || String(cause);
    return new NoResponseError({ title: `no response from the sidecar at ${this.settings.url}`, detail });
  }

  /** @param {number} ms */
  setTimeout(ms) {
    this.cancelTimeout();
    if (ms !== Infinity) this.cancelTimeout = alarm(now() + ms, () => this.fail(this.explain('timed out')));
  }

  /** @param {unknown} error */
  fail(error) {
    this.failure = { error };
    this.close();
  }

  detach() {
    this.cancelTimeout();
    this.ignoreSignal();
  }

  /** Closes the connection, unless a complete response has returned it to the pool. */
  close() {
    this.detach();
    if (this.outgoing && !(this.response && this.response.readableEnded)) this.outgoing.destroy();
  }
}

/**
 * The path is not parsed as a URL, which would resolve dot segments.
 * @param {import('./settings').Settings} settings
 * @param {Request} request
 */
function requestOptions(settings, { method, route, key = '', params = {}, stream }) {
  const query = Object.entries(params)
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => `${name}=${encode(name, String(value))}`);

  /** @type {Record<string, string>} */
  const headers = { Accept: stream ? 'text/event-stream' : 'application/json', Connection: 'keep-alive' };
  const token = settings.token();
  if (token) headers.Authorization = `Bearer ${token}`;

  const path = route ? `/${route}/${encode('key', key)}` : '/';
  return { ...settings.address, method, headers, path: `${path}?${query.join('&')}` };
}

/**
 * @param {string} name
 * @param {string} text
 */
function encode(name, text) {
  try {
    return encodeURIComponent(text);
  } catch {
    throw new InvalidRequestError({ title: `invalid ${name}`, detail: 'it contains an unpaired surrogate' });
  }
}

/**
 * Sends a request and returns the decoded response, if it has a body.
 * @param {import('./settings').Settings} settings
 * @param {Request} request
 */
async function call(settings, request) {
  const exchange = new Exchange(settings, request);
  try {
    const status = await exchange.send();
    const text = await exchange.text();
    return status === 204 ? undefined : exchange.parse(text);
  } finally {
    exchange.close();
    if (exchange.response) exchange.pool.wakeNext();
  }
}

module.exports = { Exchange, call };
