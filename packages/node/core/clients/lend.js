'use strict';

// Lets an ORM run its own transaction on a node-postgres client on which ours is open. Its BEGIN is not sent, and its COMMIT becomes
// our proof and COMMIT. So what it writes before its COMMIT belongs to the message, and what it does afterwards follows the real one.
//
// Holding the connection ourselves means that the code that guards it exists once per driver. In exchange, we depend on each ORM's
// internals. An ORM that we do not recognize runs its own transaction, and the server still rejects a COMMIT without the proof. Confirming
// the ORM's COMMIT early would run its hooks too soon, and a pool of our own would lack the user's settings and listeners.

const { hasState } = require('../ground/errors');
const { NotLent, hasEnded } = require('./driver');
const { Fence, resultOf } = require('./fence');
const { Queries } = require('./queries');

/** @import { Handle, Loan, OrmAdapter } from './driver.js' */
/** @import { Lend } from './node-postgres.js' */

/** What a tracer, or Sequelize's prependSearchPath, puts around an ORM's statement. */
const AROUND = /\/\*.*?\*\/|^set search_path to [^;]*|;/gs;

/**
 * We read statements only before and after the handler, when they are the ORM's own. One that we do not know goes to the server, which
 * refuses each COMMIT without the proof.
 * @param {(client: any, work: Handle, loan: Loan) => PromiseLike<unknown>} transaction Runs the ORM's transaction on `client`.
 * @param {string} [level] The client's isolation level. Our BEGIN has set it, unless the inbox has another.
 * @returns {Lend}
 */
const lendToOrm = (transaction, level) => async (fence, loan) => {
  let hasBegun = false;
  /** @type {Promise<void> | undefined} */
  let handled;
  /** @type {Promise<void> | undefined} */
  let committed;
  /** @param {(statement: string) => Promise<unknown> | undefined} answer */
  const intercept = (answer) => void (fence.intercept = (sql) => answer(sql.toLowerCase().replace(AROUND, '').trim()));
  /** @param {string} statement */
  const opening = (statement) => {
    if (statement === `set transaction isolation level ${level}`) return resultOf('SET');
    if (statement !== 'begin' && statement !== 'start transaction') return undefined;
    hasBegun = true;
    return resultOf('BEGIN');
  };
  /** @param {string} statement */
  const ending = (statement) => {
    if (statement !== 'rollback' && (statement !== 'commit' || fence.isClosed)) return undefined;
    fence.isClosed = true;
    if (statement === 'commit') return (committed = loan.commit()).then(() => resultOf('COMMIT'));
    // A COMMIT that is under way decides.
    return Promise.resolve(committed ? committed.catch(loan.rollBack) : loan.rollBack()).then(() => resultOf('ROLLBACK'));
  };
  /** @type {Handle} */
  const work = async (tx, queries) => {
    try {
      if (!hasBegun || fence.isClosed) throw new NotLent();
      // After we have stopped a handler, Prisma 6 sends ROLLBACK from a timer, where a rejection would crash the process.
      fence.intercept = (sql) => (fence.isClosed && sql === 'ROLLBACK' ? resultOf('ROLLBACK') : undefined);
      await loan.handle(tx, queries instanceof Queries ? queries : fence.queries, fence);
      if (fence.hasEnded) throw hasEnded();
    } catch (error) {
      fence.isClosed = true;
      throw error;
    } finally {
      intercept(ending);
    }
  };
  intercept(opening);
  try {
    // A wrapper may retry, on a connection that is not ours.
    await transaction(
      Object.assign(fence.view, { release() {} }),
      (tx, queries) => (handled ? Promise.reject(hasEnded()) : (handled = work(tx, queries))),
      loan,
    );
  } catch (error) {
    // A listener has set the isolation level, which only works before the claim.
    throw !handled && hasState(error, /^25001$/) ? new NotLent() : error;
  } finally {
    fence.isClosed = true;
    // Knex returns early if a handler ends the transaction. The errors of these two tell more than what an ORM makes of them.
    await handled;
    await committed;
  }
  if (!committed) throw hasEnded();
};

/**
 * For an ORM that takes no connection as an argument. `begin` must ask `owner[method]` for one before it first waits, so nobody else
 * meets the replacement.
 * @type {(owner: any, method: string, replacement: (...args: any[]) => unknown, begin: () => Promise<unknown>) => Promise<unknown>}
 */
function atCheckout(owner, method, replacement, begin) {
  const own = Object.getOwnPropertyDescriptor(owner, method);
  const restore = () => (own ? Object.defineProperty(owner, method, own) : delete owner[method]);
  let isTaken = false;
  Reflect.set(owner, method, (/** @type {any[]} */ ...args) => {
    restore();
    isTaken = true;
    return replacement(...args);
  });
  try {
    const begun = begin();
    if (isTaken) return begun;
    // It fails before any handler runs, and may first wait for the connection that we hold.
    begun.catch(() => {});
    throw new NotLent();
  } finally {
    restore();
  }
}

/**
 * For an ORM that we cannot lend a connection. It takes its own, which we fence while the handler runs.
 * @type {(adapter: OrmAdapter, clientOf: (tx: any) => any) => OrmAdapter}
 */
function fenced(adapter, clientOf) {
  /** @type {(tx: any, work: Handle) => Promise<void>} */
  const inPlace = async (tx, work) => {
    const client = await clientOf(tx);
    if (!client?.on) return work(tx);
    const [{ query }, fence] = [client, new Fence(client)];
    client.query = fence.view.query;
    await work(tx, fence.queries, fence).finally(async () => {
      fence.isClosed = true;
      await fence.drained;
      client.query = query;
    });
  };
  return {
    ...adapter,
    async transaction(work, options, hooks) {
      /** @type {Promise<void> | undefined} */
      let working;
      await Promise.resolve(adapter.transaction((tx) => (working = inPlace(tx, work)), options, hooks)).finally(() => working);
    },
    discard: async (tx) => (await clientOf(tx))?.end(),
  };
}

module.exports = { atCheckout, fenced, lendToOrm };
