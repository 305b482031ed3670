// Takes the usual ways to stop work through a loss, and then through a shutdown.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import test from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';

import { Client } from '../../../../clients/node/index.js';

const locks = new Client();

const ways = {
  poll: async (signal) => {
    while (!signal.aborted) await sleep(10);
  },
  listen: (signal) => once(signal, 'abort'),
  throwReason: (signal) => once(signal, 'abort').then(() => signal.throwIfAborted()),
  abortTimer: (signal) => sleep(60000, null, { signal }),
  abortChild: (signal) => promisify(execFile)('sleep', ['60'], { signal }),
};

const calls = {
  lead: (key, options, work) => locks.lead(key, options, work).catch((error) => assert.equal(error.name, 'AbortError')),
  schedule: (key, options, work) => locks.schedule(key, '@every 1s', options, work),
};

async function loseAndShutDown(call, way) {
  const key = `${call}/${way}`;
  const shutdown = new AbortController();
  const warnings = [];
  const record = (warning) => warnings.push(warning.message);
  let terms = 0;

  await calls[call](key, { signal: shutdown.signal }, async ({ signal }) => {
    terms++;
    if (terms === 1) {
      fetch(`${process.env.LOCKSIDECAR_URL}/locks/${key}?force=true`, { method: 'DELETE' });
    } else {
      process.on('warning', record);
      queueMicrotask(() => shutdown.abort());
      if (call === 'schedule') return; // a shutdown lets a run finish
    }
    await ways[way](signal);
  });

  await locks.withLock(key, { waitMs: 0 }, () => {});
  process.off('warning', record);
  assert.deepEqual({ terms, warnings }, { terms: 2, warnings: [] });
}

for (const call of Object.keys(calls)) {
  for (const way of Object.keys(ways)) test(`${call} ${way}`, () => loseAndShutDown(call, way));
}
