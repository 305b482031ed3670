'use strict';

/**
 * @param {{ pod: string, note: string, since: string | null, fencing_token?: number | null }} json
 * @returns {import('..').Holder}
 */
function parseHolder({ pod, note, since, fencing_token: fencingToken = null }) {
  return { pod, note, since: since ? new Date(since) : null, fencingToken };
}

/**
 * @param {{ state: string, holders?: any[] }} json
 * @returns {import('..').Holders}
 */
function parseHolders({ state, holders }) {
  return { state, holders: (holders || []).map(parseHolder) };
}

module.exports = { parseHolder, parseHolders };
