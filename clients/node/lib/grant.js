'use strict';

const { LockError, LockLostError, NoResponseError, UnavailableError, isTemporary } = require('./errors');
const { call } = require('./exchange');
const { duration } = require('./options');
const { alarm, now, onAbort, pendingInput, sleep } = require('./time');

const RELEASE_TIMEOUT_MS = 5 * 1000;
const STREAM_END_TIMEOUT_MS = 1000;
const RECORD_TIMEOUT_MS = 60 * 1000;
const RECORD_PAUSE_MS = 250;

/** @typedef {import('./validity').Message & { key: string, owner: string, fencing_token: number }} GrantMessage */

/** A lock that is bound to a connection. Only release closes that connection; a loss does not. */
class Grant {
  /**
   * @param {import('./exchange').Exchange} stream
   * @param {AsyncIterable<{ name: string, data: any }>} events the rest of the stream
   * @param {GrantMessage} message
   * @param {import('./validity').Validity} validity
   * @param {AbortSignal} [signal]
   */
  constructor(stream, events, message, validity, signal) {
    this.stream = stream;
    this.message = message;
    this.validity = validity;
    this.stop = new AbortController();
    /** @type {LockLostError | undefined} */
    this.loss = undefined;
    /** From here on, the response to the release decides whether the lock was lost. */
    this.releasing = false;
    /** @type {Promise<void> | undefined} */
    this.released = undefined;

    this.cancelExpiry = alarm(validity.deadline, () => this.lose('expired'));
    this.ignoreSignal = onAbort(signal, () => this.stop.abort(signal && signal.reason));
    this.streamEnded = this.follow(events);
  }

  /**
   * Returns the view for the application.
   * @returns {import('..').Lock}
   */
  toLock() {
    const isHeld = () => this.isHeld();
    return {
      key: this.message.key,
      fencingToken: this.message.fencing_token,
      signal: this.stop.signal,
      get held() {
        return isHeld();
      },
      release: () => this.release(),
    };
  }

  /** @param {AsyncIterable<{ name: string, data: any }>} events */
  async follow(events) {
    try {
      for await (const { name, data } of events) {
        if (name === 'lost') this.lose(data.cause);
        else if (name === 'released') this.lose('revoked');
        else this.observe(data);
      }
    } catch {
      // A broken stream means the same as one that has ended.
    }
    this.lose('disconnected');
  }

  /** @param {import('./validity').Message} message */
  observe(message) {
    if (this.loss || this.releasing) return;
    this.validity.observe(message, now());
    this.cancelExpiry();
    this.cancelExpiry = alarm(this.validity.deadline, () => this.lose('expired'));
  }

  /** @param {string} cause */
  lose(cause) {
    if (this.loss || this.releasing) return;
    this.loss = new LockLostError({ cause });
    this.stop.abort(this.loss);
  }

  isHeld() {
    if (now() >= this.validity.deadline) this.lose('expired');
    return !this.loss && !this.released;
  }

  /**
   * @param {{ keepMs?: number }} [success] records the run as done
   * @returns {Promise<void>}
   */
  async release(success) {
    const releasedByWork = Boolean(this.released);
    if (!this.released) this.released = this.finish(success);
    await this.released;

    if (success && releasedByWork) {
      throw new LockLostError({ cause: 'released', detail: 'the work released the lock, so its success was not recorded' });
    }
  }

  /** @param {{ keepMs?: number }} [success] */
  async finish(success) {
    await pendingInput(); // the work may have blocked the event loop
    if (now() >= this.validity.deadline) this.lose('expired');
    this.releasing = true;
    this.cancelExpiry();
    this.ignoreSignal();

    try {
      if (this.loss) throw this.loss;
      await (success ? this.recordSuccess(success.keepMs) : this.sendRelease());
    } catch (error) {
      if (error instanceof LockLostError) this.loss = error;
      // Otherwise the lock was valid until the work ended, and closing the stream releases it.
      if (this.loss || success) throw error;
    } finally {
      this.stream.close();
    }
  }

  /** @param {{ done?: boolean, keep?: string }} [result] */
  async sendRelease(result) {
    const { key, owner, fencing_token } = this.message;
    const params = { owner, fencing_token, ...result };
    try {
      await call(this.stream.settings, { method: 'DELETE', route: 'locks', key, params, timeoutMs: RELEASE_TIMEOUT_MS });
    } catch (error) {
      const isGone = error instanceof LockError && [404, 409].includes(error.status);
      throw isGone ? new LockLostError({ status: error.status, detail: error.detail }) : error;
    }

    // A stream that is read to its end leaves a reusable connection, not a port in TIME_WAIT.
    this.stream.setTimeout(STREAM_END_TIMEOUT_MS);
    await this.streamEnded;
  }

  /** @param {number} [keepMs] */
  async recordSuccess(keepMs) {
    const deadline = now() + RECORD_TIMEOUT_MS;
    let responseMissed = false;
    for (;;) {
      try {
        return await this.sendRelease({ done: true, keep: duration(keepMs) });
      } catch (error) {
        if (!(error instanceof LockError)) throw error;
        const mayBeRecorded = responseMissed && error.status === 404;
        if (error instanceof LockLostError && !mayBeRecorded) throw error;
        if (!isTemporary(error) || now() >= deadline) throw notRecorded(error);
        if (error instanceof NoResponseError) responseMissed = true;
      }
      await sleep(RECORD_PAUSE_MS);
    }
  }
}

/** @param {LockError} error */
function notRecorded({ status, code, detail }) {
  const title = 'the work has run, but the sidecar did not confirm that it recorded the success';
  return new UnavailableError({ status, code, detail, title });
}

module.exports = { Grant };
