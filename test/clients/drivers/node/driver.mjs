// Drives the Node.js client for the scenarios. See ../../README.md for the protocol.
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';

import { Client, LockHeldError, LockLostError, UnavailableError } from '../../../../clients/node/index.js';

class WorkError extends Error {}

const locks = new Client();
const tasks = new Map();

class Task {
  constructor(name, fields) {
    this.name = name;
    this.fields = fields;
    this.controller = new AbortController();
  }

  emit(event, fields = {}) {
    const pairs = Object.entries(fields).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
    console.log([this.name, event, ...pairs].join(' '));
  }

  options() {
    const { fields } = this;
    const number = (name) => (name in fields ? Number(fields[name]) : undefined);
    return {
      signal: this.controller.signal,
      waitMs: fields.wait_ms === 'forever' ? Infinity : number('wait_ms') || 0,
      ttlMs: number('ttl_ms'),
      maxHoldMs: number('max_hold_ms'),
      keepMs: number('keep_ms'),
      limit: number('limit'),
      note: fields.note,
      shared: 'shared' in fields ? fields.shared === 'true' : undefined,
    };
  }

  async block(lock, isLeader) {
    const { signal } = this.fields.unwatched ? new AbortController() : lock;
    let onAbort;
    try {
      await new Promise((resolve, reject) => {
        this.commands = {
          leave: resolve,
          fail: () => reject(new WorkError('the work failed')),
          check: () => this.emit('checked', { held: lock.held }),
        };
        onAbort = () => {
          if (signal.reason instanceof LockLostError) this.emit('lost', { cause: signal.reason.reason });
          else this.emit('canceled');
          if (isLeader) resolve();
        };
        this.emit('entered', { token: lock.fencingToken });
        signal.addEventListener('abort', onAbort);
        if (this.fields.background) signal.addEventListener('abort', () => this.emit('stopped'));
      });
    } finally {
      if (isLeader) signal.removeEventListener('abort', onAbort);
    }
  }

  emitHolders({ holders }) {
    this.emit('holders', {
      notes: holders.map((holder) => holder.note).join(','),
      tokens: holders.map((holder) => holder.fencingToken).join(','),
    });
  }

  emitError(error) {
    const kinds = { held: LockHeldError, lost: LockLostError, unavailable: UnavailableError, work: WorkError };
    let kind = Object.keys(kinds).find((name) => error instanceof kinds[name]) || 'other';
    if (error === this.controller.signal.reason) kind = 'canceled';
    this.emit('error', { kind, code: error.code || '', detail: error.detail || '', message: error.message });
    if (kind === 'other') console.error(error);
  }
}

const starters = {
  async lock(task, { key }) {
    await locks.withLock(key, task.options(), (lock) => task.block(lock));
  },
  async once(task, { key, id }) {
    return { ran: await locks.once(key, id, task.options(), (lock) => task.block(lock)) };
  },
  async lead(task, { key }) {
    await locks.lead(key, { ...task.options(), waitMs: undefined }, (lock) => task.block(lock, true));
  },
  async holders(task, { key }) {
    task.emitHolders(await locks.holders(key));
  },
  async watch(task, { key }) {
    for await (const holders of locks.watch(key, { signal: task.controller.signal })) task.emitHolders(holders);
  },
  async cycles(task, { key, count }) {
    for (let i = 0; i < Number(count); i++) await locks.withLock(key, { signal: task.controller.signal }, () => {});
  },
  async spawn() {
    spawn('sleep', ['60'], { stdio: 'ignore' }).unref();
  },
};

function dispatch(line) {
  const [name, command, ...pairs] = line.split(' ');
  if (command === 'cancel') {
    tasks.get(name).controller.abort();
  } else if (command in starters) {
    const task = new Task(name, Object.fromEntries(pairs.map((pair) => pair.split('=').map(decodeURIComponent))));
    tasks.set(name, task);
    starters[command](task, task.fields).then(
      (fields) => task.emit('ended', fields),
      (error) => task.emitError(error),
    );
  } else {
    tasks.get(name).commands[command]();
  }
}

createInterface({ input: process.stdin })
  .on('line', dispatch)
  .on('close', () => process.exit());
console.log('driver ready');
