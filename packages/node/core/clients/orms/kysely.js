'use strict';

// Kysely hides its connections, so it runs the transaction itself.

const { hasEnded } = require('../driver');

/** @import { Client } from '../driver.js' */

/** @type {(db: any) => Client} */
function kysely(db) {
  return {
    transaction: (work) =>
      db.transaction().execute(async (/** @type {any} */ tx) => {
        // Older versions take queries after the end.
        let isClosed = false;
        const transformQuery = (/** @type {any} */ { node }) => {
          if (isClosed) throw hasEnded();
          return node;
        };
        await work(tx.withPlugin({ transformQuery, transformResult: async (/** @type {any} */ { result }) => result })).finally(
          () => (isClosed = true),
        );
      }),
    query: (/** @type {string} */ sql, tx = db) =>
      tx.executeQuery({ sql, parameters: [], query: { kind: 'RawNode', sqlFragments: [sql], parameters: [] }, queryId: {} }),
    // Its ROLLBACK makes the connection safe for others, because `tx` refuses each query from then on.
    discard() {},
  };
}

module.exports = { kysely };
