// One replica of a schedule. See ../../README.md for the protocol.
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';

import { Client } from '../../../../clients/node/index.js';

const [key, cron, ...words] = process.argv.slice(2);
const fields = Object.fromEntries(words.map((word) => word.split(/=(.*)/s)));
const number = (text) => text && Number(text);

const stop = new AbortController();
const options = {
  signal: stop.signal,
  attempts: number(fields.attempts),
  retryDelayMs: number(fields.retry_delay_ms),
  maxDelayMs: number(fields.max_delay_ms),
  maxHoldMs: number(fields.max_hold_ms),
  ttlMs: number(fields.ttl_ms),
  note: fields.note,
};
let endWork = () => {};

async function hang() {
  while (!existsSync('resume')) {
    if (process.env.WORK === 'block') execFileSync('sleep', ['0.2']);
    else await sleep(50);
  }
}

async function work({ signal, fencingToken }, tick) {
  console.log(`entered tick=${tick.toISOString().replace('.000', '')} token=${fencingToken}`);
  if (process.env.WORK) return hang();

  const command = await new Promise((resolve) => {
    endWork = resolve;
    signal.addEventListener('abort', () => resolve('lost'));
  });

  if (command === 'lost') console.log('lost');
  if (command === 'fail') throw new Error('the work failed');
  if (command === 'cancel') stop.signal.throwIfAborted();
}

const exit = () => process.exit();
const input = createInterface({ input: process.stdin }).on('close', exit);
input.on('line', (command) => {
  if (command === 'stop' || command === 'cancel') stop.abort();
  if (command === 'stop') console.log('stopping');
  else endWork(command);
});

console.log('ready');
new Client()
  .schedule(key, cron, options, work)
  .then(() => console.log('ended'))
  .catch((error) => {
    console.error(error.message);
    process.exitCode = 1;
  })
  .finally(() => {
    // The process ends by itself, unless the schedule has left a timer or a connection behind.
    input.off('close', exit);
    process.stdin.destroy();
  });
