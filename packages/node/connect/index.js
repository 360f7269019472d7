'use strict';

// `lambda-inbox/connect`: the options of a pool, from the variables that all our functions read.
//
// To start faster, we could trust fewer certificate authorities, which would reject servers that work
// today, or omit source maps, which saves a tenth of a cold start but removes the source lines from
// errors. Minifying, and lazy imports in Python, gained almost nothing.

const { requireFromHere } = require('../core/ground/builtin');
const { markAsRead, variable, whole } = require('../core/settings');
const { logIn } = require('../core/connection/rotation');
const { loginOf, prepareLogin } = require('../core/connection/secret');
const { VARIABLES, databaseSettings } = require('../core/connection/variables');

/** @import { Login } from '../core/connection/secret.js' */
/** @import { DatabaseSettings } from '../core/connection/variables.js' */

/**
 * A frozen function cannot close a connection, so pg's idle timeout of ten seconds would only make the next invocation log in again. Five
 * minutes stay below the 350 seconds after which a NAT gateway drops a connection. The timer must not keep the event loop alive.
 */
const IDLE_ON_LAMBDA = { idleTimeoutMillis: 300_000, allowExitOnIdle: true };

/**
 * See index.d.ts.
 * @type {typeof import('./index.js').databaseConfig}
 */
function databaseConfig() {
  const settings = databaseSettings('pg');
  markAsRead([...VARIABLES, 'CONNECTIONS']);
  const size = variable('CONNECTIONS') && { max: whole(variable('CONNECTIONS'), 'LAMBDA_INBOX_CONNECTIONS', 1) };
  const isOnLambda = Boolean(process.env.AWS_LAMBDA_INITIALIZATION_TYPE);
  const limits = { ...size, ...(isOnLambda && IDLE_ON_LAMBDA) };
  // If the preparation fails, the first login reports the error.
  if (isOnLambda) prepareLogin(settings).catch(() => {});
  const { host, port, database, user, connectionString, secretArn, tlsFor } = settings;
  if (secretArn) return { ...limits, Client: clientThatLogsIn(settings), password: needsPool };
  if (connectionString) return { ...limits, connectionString, ssl: tlsFor(host) };
  // A token is valid for 15 minutes, so each connection gets its own.
  return { ...limits, host, port, database, user, ssl: tlsFor(host), password: async () => String((await loginOf(settings)).password) };
}

/**
 * The class from which the pool makes its connections. A secret names the user, and often the host, but pg can wait only for a password.
 * @type {(settings: DatabaseSettings) => any}
 */
function clientThatLogsIn(settings) {
  const { Client } = loadPg();
  return class extends Client {
    #options;

    /** @param {object} options */
    constructor(options) {
      super(options);
      this.#options = options;
    }

    /** @param {(error?: unknown) => void} callback The pool always passes one. */
    connect(callback) {
      let attempts = 0;
      const open = (/** @type {Login} */ login) => {
        if (attempts++) this.#renew();
        Object.assign(this, login);
        Object.assign(this.connectionParameters, login);
        this.connection.ssl = login.ssl;
        return super.connect();
      };
      // The pool listens only after the callback, and an error without a listener would end the process.
      const ignore = () => {};
      this.on('error', ignore);
      logIn(settings, open).then(() => {
        this.off('error', ignore);
        callback();
      }, callback);
    }

    /** A client of pg connects only once, and the pool holds this one. So it takes the state of a new client, except for the listeners. */
    #renew() {
      this.connection.removeAllListeners().on('error', () => {});
      this.connection.stream.destroy();
      Object.assign(this, new Client(this.#options), { _events: this._events, _eventsCount: this._eventsCount });
    }
  };
}

/** @returns {never} */
function needsPool() {
  throw new Error('with LAMBDA_INBOX_DB_SECRET_ARN, only a pool can log in: use new Pool(databaseConfig())');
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
