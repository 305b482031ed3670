'use strict';

/** The clocks may drift apart by 0.1 %, which is twice the largest correction of NTP. */
const MAX_DRIFT = 0.001;
const MAX_MARGIN_MS = 500;

/** @typedef {{ valid_for_ms: number, valid_until_boottime_ms: number }} Message */

/**
 * Converts the sidecar's deadlines to this process's clock.
 *
 * The first offset between the clocks is a lower bound. Each event gives an upper bound, which
 * is too high by the event's delay. The offset rises towards it only as fast as the clocks can
 * drift, so a late event cannot extend the lock.
 */
class Validity {
  /**
   * @param {Message} grant
   * @param {number} readAt
   */
  constructor(grant, readAt) {
    this.margin = Math.min(MAX_MARGIN_MS, grant.valid_for_ms / 10);
    this.offset = Infinity;
    this.measuredAt = readAt;
    this.writtenAt = -Infinity;
    /** When the work must be told to stop: shortly before the validity ends. */
    this.deadline = 0;
    this.observe(grant, readAt);
  }

  /**
   * @param {Message} message
   * @param {number} readAt
   */
  observe({ valid_for_ms: validFor, valid_until_boottime_ms: validUntil }, readAt) {
    if (!Number.isFinite(validFor) || !Number.isFinite(validUntil)) return;
    // After a pause, the stream has events that are older than the GET. Rounding accounts for 1 ms.
    if (validUntil - validFor < this.writtenAt - 1) return;
    this.writtenAt = validUntil - validFor;

    const drift = Math.abs(readAt - this.measuredAt) * MAX_DRIFT;
    this.offset = Math.min(readAt - (validUntil - validFor), this.offset + drift);
    this.measuredAt = readAt;
    this.deadline = validUntil + this.offset - this.margin;
  }
}

/**
 * Returns the time of a message on the sidecar's clock.
 * @param {Message} message
 */
function sidecarTime(message) {
  return message.valid_until_boottime_ms - message.valid_for_ms;
}

module.exports = { MAX_DRIFT, Validity, sidecarTime };
