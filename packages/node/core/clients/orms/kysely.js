'use strict';

// Kysely hides its connections, so it runs the transaction itself.

const { hasEnded } = require('../driver');
const { patchKyselyExecutors } = require('../patches');
const { Queries } = require('../queries');
const { guarded, unwatched } = require('../run');
const { wrap } = require('../wrap');

/** @import { Client, Handle } from '../driver.js' */

const FIX = 'use tx, or give createInbox the Pool and the option join';

/** @type {(db: any) => Client} */
function kysely(db) {
  return {
    transaction: (/** @type {Handle} */ work) =>
      db.transaction().execute(async (/** @type {any} */ tx) => {
        const queries = new Queries();
        noteQueries(tx.getExecutor(), queries);
        // Older versions take queries after the end.
        let isClosed = false;
        const transformQuery = (/** @type {any} */ { node }) => {
          if (!isClosed) return node;
          queries.onLate();
          throw hasEnded();
        };
        await work(tx.withPlugin({ transformQuery, transformResult: async (/** @type {any} */ { result }) => result }), queries).finally(
          () => (isClosed = true),
        );
      }),
    query: (/** @type {string} */ sql, tx = db) =>
      tx.executeQuery({ sql, parameters: [], query: { kind: 'RawNode', sqlFragments: [sql], parameters: [] }, queryId: {} }),
    // Its ROLLBACK makes the connection safe for others, because `tx` refuses each query from then on.
    discard() {},
    // All executors of one client share its adapter.
    watch() {
      patchKyselyExecutors(db, (send, args, { adapter }) => {
        return guarded(
          adapter,
          () => args[0].sql,
          () => send(...args),
          FIX,
        );
      });
      return [db.getExecutor().adapter];
    },
  };
}

/** @type {(executor: any, queries: InstanceType<typeof Queries>) => unknown} */
function noteQueries(executor, queries) {
  wrap(executor, 'executeQuery', (send, args) => {
    const answer = unwatched(() => send(...args));
    return queries.note(args[0].sql, answer);
  });
  for (const method of ['withPlugin', 'withPlugins', 'withPluginAtFront', 'withoutPlugins']) {
    wrap(executor, method, (derive, args) => noteQueries(derive(...args), queries));
  }
  return executor;
}

module.exports = { kysely };
