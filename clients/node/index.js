'use strict';

const { Client } = require('./lib/client');
const { InvalidRequestError, LockError, LockHeldError, LockLostError, NoResponseError, UnavailableError } = require('./lib/errors');

module.exports = { Client, InvalidRequestError, LockError, LockHeldError, LockLostError, NoResponseError, UnavailableError };
