'use strict';

const { both, watching } = require('../nested');
const { atCheckout, lendToOrm } = require('../lend');
const { hasListeners, hold, nodePostgres } = require('../node-postgres');

/** @import { Adapter } from '../../../index.js' */
/** @import { Client } from '../driver.js' */

/** @param {any[]} args */
const modeIn = ([options]) => options?.mode?.begin();

/** @type {(db: any) => Client} */
function pgPromise(db) {
  /** @type {Adapter<any>} */
  const adapter = { transaction: (work) => db.tx(work), query: (sql, tx = db) => tx.any(sql) };
  const lend = lendToOrm((client, work) =>
    atCheckout(
      db.$pool,
      'connect',
      (done) => done(null, withoutEvents(client, db.$config.options)),
      () => db.tx(work),
    ),
  );
  return {
    ...nodePostgres(db.$pool),
    query: adapter.query,
    adapter,
    needsItBack: () => Boolean(db.$config.options.connect ?? db.$config.options.disconnect) || hasListeners(db.$pool),
    watchNested: both(watching('tx', modeIn), watching('txIf', modeIn)),
    // Unlike the pool's, this `connect` sets the option `schema`, and tells the user's listeners of a new connection.
    async connect() {
      const { client, done } = await db.connect();
      return hold(client, done, lend, db.$pool.options?.maxUses);
    },
  };
}

/**
 * pg-promise calls a listener right after it gets a client, and another right after `release`. Both get the real client, and not this loan.
 * @type {(client: any, options: Record<string, unknown>) => any}
 */
function withoutEvents(client, options) {
  /** @param {string} name */
  const skipOnce = (name) => {
    const listener = options[name];
    if (listener) options[name] = () => (options[name] = listener);
  };
  skipOnce('connect');
  return Object.assign(client, { release: () => skipOnce('disconnect') });
}

module.exports = { pgPromise };
