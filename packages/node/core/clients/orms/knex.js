'use strict';

const { ofPool } = require('../checkout');
const { watching } = require('../nested');
const { fenced, lendToOrm } = require('../lend');
const { hasListeners, hold } = require('../node-postgres');
const { context } = require('../run');

/** @import { Client } from '../driver.js' */

/** @type {(db: any) => Client} */
function knex(db) {
  const watchNested = watching(
    'transaction',
    (args) => args.at(-1)?.isolationLevel,
    (tx) => tx.context,
  );
  const adapter = fenced({ transaction: (work) => db.transaction(work), query: (sql, tx = db) => tx.raw(sql) }, (tx) =>
    tx.isCompleted() ? undefined : tx.client.acquireConnection(),
  );
  if (db.client?.driverName !== 'pg') return { ...adapter, name: `Knex with the driver ${db.client?.driverName}`, watchNested };
  let isWrapped = false;
  const lend = lendToOrm((connection, work, { hooks }) => {
    const transaction = db.transaction((/** @type {any} */ tx) => work(withHooks(tx, hooks)), { connection });
    // A wrapper returns a promise in place of Knex's own object.
    isWrapped = !transaction.txid;
    return transaction;
  });
  return {
    query: adapter.query,
    adapter,
    watchNested,
    checkouts: () => [
      {
        owner: db.client.pool,
        take: 'acquire',
        isPending: true,
        giveBack: ['release'],
        announce: (proxy) => db.client.pool?.emitter?.emit('acquireSuccess', 0, proxy),
      },
      ofPool(db.client.config.connectionPool),
    ],
    needsItBack: () => isWrapped || hasCheckoutCode(db.client),
    size: db.client.pool?.max ?? Infinity,
    idle: () => db.client.pool?.numFree?.() ?? db.client.config.connectionPool?.idleCount ?? 0,
    async connect() {
      const pool = db.client;
      const client = await pool.acquireConnection();
      /** @param {boolean} closes */
      const giveBack = (closes) => {
        if (closes) client.__knex__disposed = 'closed by lambda-inbox';
        return pool.releaseConnection(client);
      };
      return hold(client, giveBack, lend, pool.config.connectionPool?.options?.maxUses);
    },
  };
}

/** @type {(client: any) => boolean} */
function hasCheckoutCode({ pool, config }) {
  if (config.connectionPool?.listeners) return hasListeners(config.connectionPool);
  return Boolean(config.pool?.validate) || ['acquireSuccess', 'release'].some((event) => pool?.emitter?.listenerCount(event));
}

/**
 * Code waits for Knex's COMMIT by `executionPromise`, so reading that counts as a hook.
 * @type {(tx: any, hooks: import('../hooks.js').Hook[]) => any}
 */
function withHooks(tx, hooks) {
  const { executionPromise } = tx;
  const get = () => {
    hooks.push(() => executionPromise);
    const run = context.getStore();
    if (run) run.awaitsCommit = true;
    return executionPromise;
  };
  return Object.defineProperty(tx, 'executionPromise', { get });
}

module.exports = { knex };
