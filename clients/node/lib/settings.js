'use strict';

const { readFileSync } = require('node:fs');
const process = require('node:process');

const { InvalidRequestError, UnavailableError } = require('./errors');
const { poolsOf } = require('./pool');

const DEFAULT_URL = 'http://127.0.0.1:5625';
/** What the sidecar accepts. */
const VALID_TOKEN_FILE = /^([!-~]+)[\r\n]*$/;

/**
 * @typedef {object} Settings
 * @property {string} url
 * @property {object} address the options of http.request that select the sidecar
 * @property {import('./pool').Pools} pools
 * @property {() => string} token returns the API token, or '' if there is none
 */

/**
 * @param {import('..').ClientOptions} options
 * @returns {Settings}
 */
function loadSettings({ url, token }) {
  const target = url || process.env.LOCKSIDECAR_URL || DEFAULT_URL;
  const tokenFile = process.env.LOCKSIDECAR_API_TOKEN_FILE;
  let latest = '';
  return {
    url: target,
    address: parseAddress(target),
    pools: poolsOf(target),
    token: () => {
      if (token) return checkToken(token);
      if (tokenFile) latest = readToken(tokenFile, latest);
      return latest;
    },
  };
}

/** @param {string} url */
function parseAddress(url) {
  const tcp = /^http:\/\/(?:\[([\da-f:.]+)\]|([\w.-]+))(?::(\d{1,5}))?\/?$/i.exec(url);
  if (tcp && Number(tcp[3] || 80) <= 65535) return { host: tcp[1] || tcp[2], port: Number(tcp[3] || 80) };

  const unix = /^unix:\/\/(\/[^?#]*[^?#/])$/.exec(url);
  if (unix) return { host: 'localhost', socketPath: decodeURIComponent(unix[1]) };

  // The URL is not quoted, because it may contain a password.
  throw new InvalidRequestError({ title: 'invalid sidecar URL', detail: 'use http://host:port or unix:///path' });
}

/**
 * The file is read for each request, so that the token can be rotated.
 * @param {string} file
 * @param {string} previous applies if no file descriptor is free
 */
function readToken(file, previous) {
  let content;
  try {
    content = readFileSync(file, 'utf8');
  } catch (error) {
    if (previous && ['EMFILE', 'ENFILE'].includes(Object(error).code)) return previous;
    throw new UnavailableError({ title: 'cannot read the API token', detail: String(error) });
  }

  const match = VALID_TOKEN_FILE.exec(content);
  if (match) return match[1];
  const detail = 'LOCKSIDECAR_API_TOKEN_FILE must contain one line of printable ASCII, without spaces or a byte order mark';
  throw new UnavailableError({ title: 'invalid API token', detail });
}

/** @param {string} token */
function checkToken(token) {
  if (/^[ -~]+$/.test(token)) return token;
  throw new UnavailableError({ title: 'invalid API token', detail: 'it must be one line of ASCII text' });
}

module.exports = { loadSettings };
