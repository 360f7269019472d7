'use strict';

const { watching } = require('../isolation');
const { atCheckout, lendToOrm } = require('../lend');
const { hold, nodePostgres } = require('../node-postgres');

/** @import { Client } from '../driver.js' */

/** @type {(db: any) => Client} */
function pgPromise(db) {
  /** @type {import('../../../index.js').Adapter<any>} */
  const adapter = { transaction: (work) => db.tx(work), query: (sql, tx = db) => tx.any(sql) };
  const lend = lendToOrm((client, work) =>
    atCheckout(
      db.$pool,
      'connect',
      (done) => done(null, client),
      () => db.tx(work),
    ),
  );
  return {
    ...nodePostgres(db.$pool),
    query: adapter.query,
    adapter,
    watchLevels: watching('tx', ([options]) => options?.mode?.begin()),
    // Unlike the pool's, this `connect` sets the option `schema`, and tells the user's listeners of a new connection.
    async connect() {
      const { client, done } = await db.connect();
      return hold(client, done, lend);
    },
  };
}

module.exports = { pgPromise };
