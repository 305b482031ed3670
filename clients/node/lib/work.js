'use strict';

// Rejects functions that return before their work is done, and so would do it without the lock.

const { isGeneratorFunction, isGeneratorObject } = require('node:util/types');

const { InvalidRequestError } = require('./errors');

/**
 * @template T
 * @param {T} result
 */
function checkResult(result) {
  if (isGeneratorObject(result)) throw invalid('it returned a generator, which would not run under the lock');
  return result;
}

/**
 * Checks a function before its first call, which may be hours away.
 * @param {import('..').ScheduledWork} work
 */
function checkScheduled(work) {
  if (isGeneratorFunction(work)) throw invalid('it is a generator function, which would not run under the lock');
  return work;
}

/** @param {string} detail */
function invalid(detail) {
  return new InvalidRequestError({ title: 'invalid work', detail });
}

module.exports = { checkResult, checkScheduled };
