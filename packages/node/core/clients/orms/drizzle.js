'use strict';

const { ofPool } = require('../checkout');
const { watching } = require('../nested');
const { lendToOrm } = require('../lend');
const { nodePostgres } = require('../node-postgres');
const { checkVersion, postgresJs } = require('../postgres-js');

/** @import { Adapter } from '../../../index.js' */
/** @import { Client } from '../driver.js' */

/** @type {(db: any) => Client} */
function drizzle(db) {
  const pool = db.$client ?? db.session?.client;
  const watchNested = watching('transaction', ([, config]) => config?.isolationLevel);
  /** @type {Adapter<any>} */
  const adapter = { transaction: (work) => db.transaction(work), query: (sql, tx = db) => tx.execute(sql) };
  const shared = { query: adapter.query, adapter, watchNested };
  /** @type {(client: unknown, work: (tx: any) => Promise<void>) => Promise<void>} */
  const transactionOn = (client, work) => Object.assign(Object.create(db.session), { client }).transaction(work);
  const isKnown = Boolean(db.session?.client && db.session.transaction);
  if (typeof pool?.unsafe === 'function') {
    checkVersion(pool);
    // We must not bypass a user's wrapper. The driver's own `tx` refuses each query from its ROLLBACK on.
    if (!isKnown || Object.hasOwn(db.$primary ?? db, 'transaction')) {
      return { ...adapter, name: 'Drizzle on postgres.js with a wrapped transaction()', watchNested, discard() {} };
    }
    return { ...postgresJs(pool, (sql, work) => transactionOn({ begin: (/** @type {Function} */ run) => run(sql) }, work)), ...shared };
  }
  // We do not know the connections of its other drivers.
  if (!isKnown || typeof pool.connect !== 'function' || typeof pool.on !== 'function') {
    return { ...adapter, name: 'Drizzle on this driver', watchNested };
  }
  const checkouts = () => [pool, ...(db.$replicas ?? []).map((/** @type {any} */ it) => it.$client)].map(ofPool);
  return { ...nodePostgres(pool, lendToOrm(transactionOn)), ...shared, checkouts };
}

module.exports = { drizzle };
