'use strict';

const { randomUUID } = require('node:crypto');
const { pid } = require('node:process');

const { LockHeldError, NoResponseError, codeOf, isTemporary } = require('./errors');
const { Exchange } = require('./exchange');
const { Grant, checkGrant } = require('./grant');
const { checkString, duration } = require('./options');
const { outagesOf } = require('./outage');
const { backoff, now, sleep, throwIfAborted } = require('./time');
const { MAX_DRIFT, Validity, sidecarTime } = require('./validity');

/** How much longer than its wait a request can take. */
const RESPONSE_TIMEOUT_MS = 15 * 1000;
/** The longest round trip that measures the sidecar's clock well enough. */
const PROMPT_RESPONSE_MS = 10;
const MEASUREMENT_TIMEOUT_MS = 10 * 1000;

/**
 * Returns the wait of the next request. If the sidecar has refused a duration, the client sends
 * forever and ends the wait itself. With LOCKSIDECAR_MAX_WAIT=0s, the sidecar refuses that too,
 * and the client polls.
 * @param {number} remainingMs
 * @param {number} refusedMs the latest wait that the sidecar has refused, or 0
 */
function chooseWait(remainingMs, refusedMs) {
  if (remainingMs === 0 || refusedMs === Infinity) return 0;
  if (refusedMs > 0 || remainingMs > Number.MAX_SAFE_INTEGER) return Infinity;
  return remainingMs;
}

/**
 * Acquires a lock, and retries temporary failures for as long as the wait lasts.
 * @param {import('./settings').Settings} settings
 * @param {string} key
 * @param {import('./options').Options} options
 * @param {string} [id]
 */
async function acquire(settings, key, { waitMs = Infinity, ttlMs, maxHoldMs, note, limit, shared, signal }, id) {
  checkString('key', key);
  const params = { note, limit, shared: shared || undefined, ttl: duration(ttlMs), max_hold: duration(maxHoldMs) };
  const deadline = now() + waitMs;
  const remaining = () => Math.max(deadline - now(), 0);
  const outages = outagesOf(settings);
  let refusedMs = 0;

  for (let failures = 0; ; ) {
    const wait = chooseWait(remaining(), refusedMs);
    const endsHere = wait === Infinity;
    try {
      const grant = await attempt(settings, id, {
        key,
        signal,
        params: { ...params, wait: endsHere ? 'forever' : duration(wait) },
        timeoutMs: endsHere ? remaining() : wait + RESPONSE_TIMEOUT_MS,
      });
      outages.succeeded();
      return grant;
    } catch (error) {
      throwIfAborted(signal);
      if (error instanceof LockHeldError || codeOf(error) === 'done') outages.succeeded();
      if (codeOf(error) === 'invalid_wait' && wait > 0) {
        refusedMs = wait;
        continue;
      }
      if (!isTemporary(error) && !(error instanceof LockHeldError)) throw error;
      // If this side ended the wait, one more attempt finds out who holds the lock.
      if (remaining() === 0 && !endsHere) throw error;
      if (remaining() > 0 && isTemporary(error)) outages.failed(codeOf(error), Object(error).message);
    }
    await sleep(Math.min(backoff(failures++), remaining()), signal);
  }
}

/**
 * Sends one request. Closing its connection frees whatever it has acquired.
 * @param {import('./settings').Settings} settings
 * @param {string | undefined} id
 * @param {Pick<import('./exchange').Request, 'params' | 'timeoutMs' | 'signal'> & { key: string }} request
 */
async function attempt(settings, id, request) {
  const isRun = id !== undefined;
  const grantKey = isRun ? `${request.key}@${id.replace(/[%@]/g, encodeURIComponent)}` : request.key;
  const owner = `node-${pid}-${randomUUID()}`;
  const params = { ...request.params, id, owner, bind: 'connection' };
  const stream = new Exchange(settings, { ...request, params, method: 'POST', route: 'locks', stream: true });
  const stopProbes = outagesOf(settings).probeWhileWaiting();
  try {
    const sentAt = now();
    const status = await stream.send();
    const events = stream.events();
    const { value: first } = await events.next();
    if (status !== 201 || !first || !['held', 'at_risk'].includes(first.name)) {
      throw stream.explain('the stream did not start with a grant');
    }
    if (first.data.key !== grantKey || first.data.owner !== owner) throw stream.explain('the grant is for another key or owner');
    stream.detach();

    const validity = await measure(settings, first.data, sentAt, request.signal);
    if (isRun) await prepareRecord(settings, first.data, request.signal);
    throwIfAborted(request.signal);
    if (now() >= validity.deadline) throw new NoResponseError({ title: 'the grant expired before it could be used' });
    return new Grant(stream, events, first.data, validity, { signal: request.signal, isRun });
  } catch (error) {
    stream.close();
    throw error;
  } finally {
    stopProbes();
  }
}

/**
 * Makes sure that a connection for the record of a run is open. If that fails, the work must
 * not start. The grant keeps the connection open.
 * @param {import('./settings').Settings} settings
 * @param {import('./grant').GrantMessage} grant
 * @param {AbortSignal} [signal]
 */
async function prepareRecord(settings, grant, signal) {
  const { calls } = settings.pools;
  if (!calls.isEmpty() && !calls.claimRefresh()) return;
  try {
    await checkGrant(settings, grant, MEASUREMENT_TIMEOUT_MS, signal);
  } catch (error) {
    if (error instanceof NoResponseError) throw error;
  }
}

/**
 * Returns the validity of a grant that has just been read. It assumes the oldest possible
 * response, so that no delay can extend the validity.
 * @param {import('./settings').Settings} settings
 * @param {import('./grant').GrantMessage} grant
 * @param {number} sentAt
 * @param {AbortSignal} [signal]
 */
async function measure(settings, grant, sentAt, signal) {
  const readAt = now();
  let writtenAt = sentAt + (Number(grant.waited_ms) || 0) * (1 - MAX_DRIFT);
  if (writtenAt > readAt) writtenAt = sentAt; // the clocks disagree, as after a suspension
  if (readAt - writtenAt <= PROMPT_RESPONSE_MS) return new Validity(grant, writtenAt);

  // Either the response is old, or it was written later. A second request shows which.
  const timeoutMs = Math.min(grant.valid_for_ms, MEASUREMENT_TIMEOUT_MS);
  try {
    const current = await checkGrant(settings, grant, timeoutMs, signal);
    const age = Math.max(0, sidecarTime(current) - sidecarTime(grant));
    const validity = new Validity(grant, Math.max(writtenAt, readAt - age));
    validity.observe(current, now());
    return validity;
  } catch {
    return new Validity(grant, writtenAt);
  }
}

module.exports = { acquire };
