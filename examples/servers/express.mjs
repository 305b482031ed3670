// A scheduled task beside Express. For several jobs, use Promise.all.
// An invalid expression ends the process.
import express from 'express';
import { Client } from 'locksidecar';

const server = express().listen(3000);
const stop = new AbortController();
process.once('SIGTERM', () => stop.abort());

async function report(lock, tick) {
  console.log('reporting for', tick); // replace with your work
}

new Client()
  .schedule('nightly-report', 'CRON_TZ=Europe/Berlin 0 3 * * *', { signal: stop.signal }, report)
  .then(() => server.close());
