'use strict';

const { InvalidRequestError } = require('./errors');

/** @typedef {import('..').LockOptions & import('..').OnceOptions & import('..').ScheduleOptions} Options */

const LEAD = ['signal', 'ttlMs', 'maxHoldMs', 'note'];
const ALLOWED = {
  client: ['url', 'token'],
  read: ['signal'],
  lead: LEAD,
  lock: [...LEAD, 'waitMs', 'limit', 'shared'],
  once: [...LEAD, 'waitMs', 'keepMs'],
  schedule: [...LEAD, 'attempts', 'retryDelayMs', 'maxDelayMs'],
};

const MIN_KEEP_MS = 1000;
const MAX_KEEP_MS = 366 * 24 * 3600 * 1000;

/**
 * Rejects unknown options: a misspelled waitMs would wait forever.
 * @template {object} T
 * @param {keyof typeof ALLOWED} kind
 * @param {T} options
 */
function checkOptions(kind, options) {
  if (typeof options !== 'object' || options === null) throw invalid('options', 'pass an object');

  for (const [name, value] of Object.entries(options)) {
    if (value === undefined) continue;
    if (!ALLOWED[kind].includes(name)) throw invalid(`option ${name}`, `the options are ${ALLOWED[kind].join(', ')}`);
    if (name.endsWith('Ms') && !(typeof value === 'number' && value >= 0)) {
      throw invalid(name, 'pass a number of milliseconds that is not negative');
    }
    // The sidecar would reject this only after the work has run.
    if (name === 'keepMs' && (value < MIN_KEEP_MS || value > MAX_KEEP_MS)) throw invalid(name, 'pass 1 second to 366 days');
  }
  return options;
}

/**
 * Rejects other types: a missing value would become the key or ID "undefined".
 * @param {string} name
 * @param {unknown} value
 */
function checkString(name, value) {
  if (typeof value !== 'string') throw invalid(name, `pass a string, not ${value === null ? 'null' : `a value of type ${typeof value}`}`);
  if (value === '') throw invalid(name, 'pass a string that is not empty');
  return value;
}

/**
 * Parses the arguments `[options], work`.
 * @template {Function} W
 * @param {keyof typeof ALLOWED} kind
 * @param {Options | W} options
 * @param {W} [work]
 * @returns {[Options, W]}
 */
function optionsAndWork(kind, options = {}, work) {
  if (typeof options === 'function' && work === undefined) return [{}, options];
  if (typeof options === 'function' || typeof work !== 'function') throw invalid('work', 'pass a function as the last argument');
  return [checkOptions(kind, options), work];
}

/**
 * Formats a duration as a parameter.
 * @param {number | undefined} ms
 */
function duration(ms) {
  return ms === undefined ? undefined : `${Math.ceil(ms)}ms`;
}

/**
 * @param {string} name
 * @param {string} detail
 */
function invalid(name, detail) {
  return new InvalidRequestError({ title: `invalid ${name}`, detail });
}

module.exports = { checkOptions, checkString, duration, optionsAndWork };
