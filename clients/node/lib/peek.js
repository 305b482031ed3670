'use strict';

const { Buffer } = require('node:buffer');
const { readSync } = require('node:fs');

const READ_SIZE = 64 * 1024;

/**
 * Returns the text that has arrived on a socket since the event loop last polled it. The
 * socket's reader receives that text too.
 *
 * Node.js has no synchronous read for sockets, so this reads the non-blocking descriptor. Where
 * there is none, as on Windows, the text is empty.
 * @param {any} socket
 * @returns {string}
 */
function peek(socket) {
  const fd = socket && socket._handle && socket._handle.fd;
  if (!Number.isInteger(fd) || fd < 0) return '';

  const chunks = [];
  for (let chunk = read(fd); chunk.length > 0; chunk = read(fd)) chunks.push(chunk);
  if (chunks.length === 0) return '';

  const input = Buffer.concat(chunks);
  socket.push(input);
  return input.toString();
}

/** @param {number} fd */
function read(fd) {
  const buffer = Buffer.alloc(READ_SIZE);
  try {
    return buffer.subarray(0, readSync(fd, buffer, 0, READ_SIZE, null));
  } catch {
    return buffer.subarray(0, 0); // no input; the event loop also notices a broken connection
  }
}

module.exports = { peek };
