'use strict';

// `lambda-inbox/connect`: the options of a pool, from the variables that all our functions read.

const { requireFromHere } = require('../core/ground/builtin');
const { markAsRead, variable, whole } = require('../core/settings');
const { loginOf } = require('../core/connection/secret');
const { VARIABLES, databaseSettings } = require('../core/connection/variables');

/** @import { Login } from '../core/connection/secret.js' */

/**
 * See index.d.ts.
 * @type {typeof import('./index.js').databaseConfig}
 */
function databaseConfig() {
  const settings = databaseSettings();
  markAsRead([...VARIABLES, 'CONNECTIONS']);
  const size = variable('CONNECTIONS') && { max: whole(variable('CONNECTIONS'), 'LAMBDA_INBOX_CONNECTIONS', 1) };
  const { host, port, database, user, connectionString, secretArn, tlsFor } = settings;
  if (secretArn) return { ...size, Client: clientThatLogsIn(() => loginOf(settings)), password: needsPool };
  if (connectionString) return { ...size, connectionString, ssl: tlsFor(host) };
  // A token is valid for 15 minutes, so each connection gets its own.
  return { ...size, host, port, database, user, ssl: tlsFor(host), password: async () => String((await loginOf(settings)).password) };
}

/**
 * The class from which the pool makes its connections. A secret names the user, and often the host, but pg can wait only for a password.
 * @type {(logIn: () => Promise<Login>) => any}
 */
function clientThatLogsIn(logIn) {
  return class extends loadPg().Client {
    /** @param {(error?: unknown) => void} callback The pool always passes one. */
    connect(callback) {
      const open = (/** @type {Login} */ login) => {
        Object.assign(this, login);
        Object.assign(this.connectionParameters, login);
        this.connection.ssl = login.ssl;
        super.connect(callback);
      };
      logIn().then(open).catch(callback);
    }
  };
}

/** @returns {never} */
function needsPool() {
  throw new Error('with LAMBDA_INBOX_DB_SECRET_ARN, only a pool can log in: write new Pool(databaseConfig())');
}

/** @returns {any} */
function loadPg() {
  try {
    return require('pg');
  } catch {
    // In a bundle in the ES format, `require` cannot load a package that was left outside.
    return requireFromHere()('pg');
  }
}

module.exports = { databaseConfig };
