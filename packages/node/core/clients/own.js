'use strict';

// The queries and transactions that belong to no handler. A connection that does not answer in time is closed, or the pool would lack it for ever.

const { clock } = require('../ground/clock');
const { first } = require('../ground/sql');
const { Late, within } = require('../ground/deadline');
const { hasState } = require('../ground/errors');
const { actionOf } = require('../outcome/actions');
const { NotLent, renew } = require('./driver');

/** @import { Adapter } from '../../index.js' */
/** @import { Connection, Driver } from './driver.js' */

/** The longest that we wait for the answer to one of our own queries, because a connection may have died silently. */
const ANSWER_MAX_MS = 10_000;

/** The time limit of such a query, which leaves time for a second try. @param {number} ends The end of the invocation. */
const answerLimit = (ends) => Math.min(ANSWER_MAX_MS, (ends - clock.now()) / 2);

/**
 * @param {Adapter<any> | Driver} client
 * @returns {client is Driver}
 */
const isDriver = (client) => !('transaction' in client);

/**
 * An adapter does not show us the connection of a query outside of a transaction.
 * @type {(client: Adapter<any> | Driver, sql: string, ms: number) => Promise<unknown>}
 */
function query(client, sql, ms) {
  if (isDriver(client)) return onAConnection(client, ms, ({ run }) => run(sql)).catch((error) => query(fallback(client, error), sql, ms));
  return within(
    ms,
    Promise.resolve(client.query(sql)).catch((error) => endAborted(client, error)),
  );
}

/**
 * Commits one statement in one round trip. On a connection that we hold, the session's default isolation level does not apply.
 * It calls `onSend` as soon as the statement may reach the server.
 * @type {(client: Adapter<any> | Driver, sql: string, ms: number, onSend?: () => void) => Promise<unknown>}
 */
function queryAndCommit(client, sql, ms, onSend = () => {}) {
  if (!isDriver(client)) {
    onSend();
    return query(client, sql, ms);
  }
  return onAConnection(client, ms, ({ run }) => {
    onSend();
    return run(`BEGIN ISOLATION LEVEL READ COMMITTED; ${sql}; COMMIT`);
  }).catch((error) => queryAndCommit(fallback(client, error), sql, ms, onSend));
}

/** Returns the ORM's adapter if `error` says that we cannot reach its pool, and otherwise throws. @type {(driver: Driver, error: unknown) => Adapter<any>} */
function fallback({ adapter }, error) {
  if (error instanceof NotLent && adapter) return adapter;
  throw error;
}

/**
 * If other code has given a connection back in an aborted transaction, the pool usually hands that one out again. Throws `error`.
 * @type {(adapter: Adapter<any>, error: unknown) => Promise<never>}
 */
async function endAborted(adapter, error) {
  if (hasState(error, /^25P02$/)) await adapter.query('ROLLBACK');
  throw error;
}

/** @type {(client: Adapter<any> | Driver, work: (run: (sql: string) => Promise<unknown>) => Promise<unknown>, ms: number) => Promise<unknown>} */
async function inATransaction(client, work, ms) {
  if (isDriver(client)) {
    return onAConnection(client, ms, async ({ run }) => {
      await run('BEGIN ISOLATION LEVEL READ COMMITTED');
      await work(async (sql) => first(await run(sql)));
      await run('COMMIT');
    }).catch((error) => inATransaction(fallback(client, error), work, ms));
  }
  const ends = clock.now() + ms;
  /** @param {unknown} tx */
  const timely = async (tx) => {
    try {
      if (clock.now() >= ends) throw new Error('timed out waiting for a connection from the pool');
      await within(
        ends - clock.now(),
        work(async (sql) => first(await client.query(sql, tx))),
      );
    } catch (error) {
      if (error instanceof Late) (async () => client.discard?.(tx))().catch(() => {});
      throw error;
    }
  };
  return within(ms, client.transaction(timely, { timeoutMs: Math.ceil(2 * Math.max(ms, 1)) }));
}

/** @type {(driver: Driver, ms: number, work: (connection: Connection) => Promise<unknown>) => Promise<unknown>} */
function onAConnection(driver, ms, work) {
  const ends = clock.now() + ms;
  /** @param {Connection} connection */
  const use = async (connection) => {
    if (clock.now() >= ends) {
      connection.release();
      throw new Error('timed out waiting for a connection from the pool');
    }
    try {
      const result = await within(ends - clock.now(), work(connection));
      connection.release();
      return result;
    } catch (error) {
      if (actionOf('claim', error) === 'reconnect') renew(driver, connection);
      else connection.discard();
      throw error;
    }
  };
  const connecting = driver.connect();
  const used = connecting.then(use);
  // `use` has its own limit, and must have closed a silent connection before the caller tries again.
  return Promise.all([used, within(ms, connecting)]).then(([result]) => result);
}

module.exports = { ANSWER_MAX_MS, answerLimit, endAborted, inATransaction, isDriver, query, queryAndCommit };
