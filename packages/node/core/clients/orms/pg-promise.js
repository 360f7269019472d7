'use strict';

const { watching } = require('../isolation');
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
      (done) => done(null, withQuietRelease(client, db.$config.options)),
      () => db.tx(work),
    ),
  );
  return {
    ...nodePostgres(db.$pool),
    query: adapter.query,
    adapter,
    needsItBack: () => Boolean(db.$config.options.disconnect) || hasListeners(db.$pool),
    watchLevels: (tx, note) => watching('txIf', modeIn)(watching('tx', modeIn)(tx, note), note),
    // Unlike the pool's, this `connect` sets the option `schema`, and tells the user's listeners of a new connection.
    async connect() {
      const { client, done } = await db.connect();
      return hold(client, done, lend);
    },
  };
}

/**
 * Right after `release`, pg-promise calls the listener `disconnect`. That has had the real client by then, so we skip it once.
 * @type {(client: any, options: { disconnect?: Function }) => any}
 */
function withQuietRelease(client, options) {
  client.release = () => {
    const { disconnect } = options;
    if (disconnect) options.disconnect = () => (options.disconnect = disconnect);
  };
  return client;
}

module.exports = { pgPromise };
