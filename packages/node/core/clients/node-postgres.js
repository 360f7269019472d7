'use strict';

// node-postgres, by itself and below the ORMs.

const { forgetHolder, ofPool } = require('./checkout');
const { isOurs, lacksStandby } = require('./driver');
const { Fence, sessionOf } = require('./fence');
const { ignoreErrors, ignorePoolErrors } = require('./patches');

/** @import { Connection, Driver, Loan, Watchable } from './driver.js' */

/** @typedef {(fence: InstanceType<typeof Fence>, loan: Loan) => Promise<void>} Lend */

/** @type {(pool: any, lend?: Lend) => Driver & Watchable} */
function nodePostgres(pool, lend = lendToHandler) {
  prepare(pool);
  return {
    size: pool.options?.max ?? Infinity,
    idle: () => pool.idleCount,
    query: (sql, tx = pool) => tx.query(sql),
    checkouts: () => [ofPool(pool)],
    needsItBack: () => hasListeners(pool),
    async connect() {
      const client = await pool.connect();
      return hold(client, (closes) => client.release(closes), lend, pool.options?.maxUses);
    },
  };
}

/**
 * Makes a connection of a client that we have taken from any pool. The pool counts a whole batch as one use, so we count the messages.
 * @type {(client: any, giveBack: (closes: boolean) => unknown, lend: Lend, maxUses?: number) => Connection}
 */
function hold(client, giveBack, lend, maxUses) {
  const session = sessionOf(client);
  /** @type {InstanceType<typeof Fence> | undefined} */
  let fence;
  // Kysely's queries reach the fence through a replacement of `client.query`, and ours must not.
  const send = client.query.bind(client);
  ignoreErrors(client);
  return {
    async run(sql) {
      if (fence) await fence.drained;
      session.hasCommitted = session.lacksStandby = false;
      const results = [await send(sql)].flat();
      if (session.lacksStandby) throw lacksStandby();
      return results.flatMap(({ rows }) => rows);
    },
    afterRollback: async () => fence?.afterRollback?.(send),
    hasCommitted: () => session.hasCommitted && !session.lacksStandby,
    lend(loan) {
      session.uses += 1;
      if (maxUses && session.uses >= maxUses) session.isStale = true;
      fence = new Fence(client, loan.hasSavepoint);
      return lend(fence, loan);
    },
    isStale: () => Boolean(session.isStale),
    release: () => void giveBack(Boolean(session.isStale)),
    discard() {
      if (fence) fence.isClosed = true;
      (async () => giveBack(true))().catch(() => {});
      // The driver may wait for a server that never answers.
      client.connection?.stream?.destroy?.();
    },
  };
}

/** @type {Lend} */
async function lendToHandler(fence, loan) {
  const tx = Object.assign(fence.view, { release: isOurs('release'), end: isOurs('end') });
  await loan.handle(tx, fence.queries, fence).finally(() => (fence.isClosed = true));
  await loan.commit();
}

/**
 * Refuses a single client. Listens for errors, because otherwise a connection that dies ends the process.
 * @type {(pool: any) => void}
 */
function prepare(pool) {
  if (typeof pool.totalCount !== 'number') {
    throw new TypeError(
      'createInbox needs a pool, because it must close the connection of a handler that hangs: use new Pool(databaseConfig()), ' +
        'with databaseConfig from lambda-inbox/connect, instead of new Client(...)',
    );
  }
  ignorePoolErrors(pool);
}

/** @type {(pool: import('node:events').EventEmitter) => boolean} */
const hasListeners = (pool) =>
  [...pool.listeners('acquire'), ...pool.listeners('release')].some((listener) => listener !== ignoreErrors && listener !== forgetHolder);

/** Whether the pool or its subclass has replaced `connect`, which may set a connection up at each checkout. @param {object} pool */
function overridesConnect(pool) {
  let definitions = 0;
  for (let owner = pool; owner; owner = Object.getPrototypeOf(owner)) {
    if (Object.hasOwn(owner, 'connect')) definitions += 1;
  }
  return definitions > 1;
}

/** Whether a connection must go back to an ORM's pool after each message. @type {(pool: any) => boolean} */
const mustReleaseAfterEachMessage = (pool) => pool.waitingCount > 0 || hasListeners(pool) || overridesConnect(pool);

module.exports = { hasListeners, hold, mustReleaseAfterEachMessage, nodePostgres };
