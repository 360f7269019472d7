'use strict';

// Logs in while a secret is rotated. A rotation stores the new password as the version AWSPENDING, sets it in the database, and only
// then makes it the current one. Source: AWS Secrets Manager User Guide, "Lambda rotation functions".

const { builtin } = require('../ground/builtin');
const { loginOf } = require('./secret');

/** @import { Login } from './secret.js' */
/** @import { DatabaseSettings } from './variables.js' */

const PAUSES_MS = [500, 1000, 1000, 1000];

/**
 * Calls `open`. If the server refuses a secret's password, calls it with the next login.
 * @type {<T>(settings: DatabaseSettings, open: (login: Login) => Promise<T>) => Promise<T>}
 */
async function logIn(settings, open) {
  let refusal;
  for await (const login of loginsOf(settings)) {
    try {
      return await open(login);
    } catch (/** @type {any} */ error) {
      if (error.code !== '28P01') throw error;
      refusal = error;
    }
  }
  throw refusal;
}

/** @type {(settings: DatabaseSettings) => AsyncGenerator<Login>} */
async function* loginsOf(settings) {
  yield loginOf(settings);
  if (!settings.secretArn) return;
  // Outside a rotation there is no such version.
  const pending = await loginOf(settings, 'AWSPENDING').catch(() => undefined);
  if (pending) yield pending;
  // Only a function waits: a person wants the error at once.
  for (const ms of process.env.AWS_LAMBDA_FUNCTION_NAME ? PAUSES_MS : []) {
    await builtin('node:timers/promises').setTimeout(ms);
    yield loginOf(settings);
  }
}

module.exports = { logIn };
