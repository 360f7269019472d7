'use strict';

// Kysely keeps its pool in private fields. With the option `pool`, it runs on a connection that we hold. Otherwise it takes one itself.

const { clock } = require('../../ground/clock');
const { NotLent, hasEnded } = require('../driver');
const { atCheckout, lendToOrm } = require('../lend');
const { hold, mustReleaseAfterEachMessage, nodePostgres } = require('../node-postgres');
const { ANSWER_MAX_MS } = require('../own');
const { patchKyselyExecutors } = require('../patches');
const { Queries } = require('../queries');
const { guarded, unwatched } = require('../run');
const { wrap } = require('../wrap');

/** @import { Client, Handle, OrmAdapter, Watchable } from '../driver.js' */

const FIX = 'use tx, or call createInbox with the Pool and the join option';

const OTHER_POOL =
  "the pool option is not the Pool of this Kysely's PostgresDialect, so Kysely now runs the transactions on connections of its own, " +
  'which is slower: pass the same Pool to both. If it is the same, upgrade to Kysely 0.27 or later';

/** @type {(db: any, pool?: any) => Client} */
function kysely(db, pool) {
  const adapter = kyselyAdapter(db);
  if (pool === undefined) return adapter;
  if (typeof pool?.totalCount !== 'number')
    throw new TypeError("the pool option must be the node-postgres Pool of Kysely's PostgresDialect");
  const { size, idle } = nodePostgres(pool);
  let isInitialized = false;
  let hasSetupQueries = false;
  return {
    adapter,
    size,
    idle,
    query: adapter.query,
    watch: adapter.watch,
    // The queries of onReserveConnection must precede each transaction.
    needsItBack: () => hasSetupQueries || mustReleaseAfterEachMessage(pool),
    async connect() {
      // Only an initialized driver asks the pool at once, as `atCheckout` requires.
      isInitialized ||= await db.connection().execute(async () => true);
      const { client, bound, hasSentQueries } = await reserve(db, pool);
      hasSetupQueries = hasSentQueries;
      return holdBound(client, bound, pool.options?.maxUses);
    },
  };
}

/**
 * Lets Kysely take a connection, so that its onCreateConnection and onReserveConnection run outside of any transaction. Returns the pool's
 * client, and a Kysely that is bound to it. The caller releases the client.
 * @type {(db: any, pool: any) => Promise<{ client: any, bound: any, hasSentQueries: boolean }>}
 */
function reserve(db, pool) {
  /** @type {any} */
  let client;
  let hasSentQueries = false;
  let restore = () => {};
  let cancelTimer = () => {};
  const take = async () => {
    client = await pool.connect();
    // If the connection is silent, a hook's query never ends, and our caller has no connection to discard.
    cancelTimer = clock.setTimer(ANSWER_MAX_MS, () => client.connection?.stream?.destroy?.());
    const send = client.query.bind(client);
    restore = redirectQueries(client, (/** @type {unknown[]} */ ...args) => {
      hasSentQueries = true;
      return send(...args);
    });
    return client;
  };
  return new Promise((resolve, reject) => {
    const keep = async (/** @type {unknown} */ bound) => {
      // The connection is from another pool.
      if (!client) return;
      cancelTimer();
      restore();
      resolve({ client, bound, hasSentQueries });
      // If this callback ended, Kysely would release the client a second time.
      await new Promise(() => {});
    };
    try {
      atCheckout(pool, 'connect', take, () => db.connection().execute(keep)).catch((error) => {
        cancelTimer();
        client?.release(true);
        reject(error);
      });
    } catch {
      reject(new NotLent(OTHER_POOL));
    }
  });
}

/** @type {(client: any, bound: any, maxUses?: number) => import('../driver.js').Connection} */
function holdBound(client, bound, maxUses) {
  let restore = () => {};
  const lend = lendToOrm((view, work, loan) => {
    restore = redirectQueries(client, view.query);
    return Promise.resolve(kyselyAdapter(bound).transaction(work, loan)).finally(restore);
  });
  /** @param {boolean} closes */
  const giveBack = (closes) => {
    restore();
    client.release(closes);
  };
  return hold(client, giveBack, lend, maxUses);
}

/** Replaces the client's `query` until the returned function is called. @type {(client: any, query: unknown) => () => void} */
function redirectQueries(client, query) {
  const original = client.query;
  client.query = query;
  return () => {
    if (client.query === query) client.query = original;
  };
}

/** @type {(db: any) => OrmAdapter & Watchable} */
function kyselyAdapter(db) {
  return {
    transaction: (/** @type {Handle} */ work) =>
      db.transaction().execute(async (/** @type {any} */ tx) => {
        const queries = new Queries();
        // Older versions take queries after the end.
        let isClosed = false;
        const checkOpen = () => {
          if (!isClosed) return;
          queries.onLate();
          throw hasEnded();
        };
        const transformQuery = (/** @type {any} */ { node }) => {
          checkOpen();
          return node;
        };
        noteQueries(tx.getExecutor(), queries, checkOpen);
        try {
          await work(tx.withPlugin({ transformQuery, transformResult: async (/** @type {any} */ { result }) => result }), queries);
        } finally {
          isClosed = true;
          // Older versions would send their ROLLBACK ahead of the queries that are still queued.
          await queries.answered();
        }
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

/**
 * Compiled queries skip the plugins, so this calls `checkOpen` too.
 * @type {(executor: any, queries: InstanceType<typeof Queries>, checkOpen: () => void) => unknown}
 */
function noteQueries(executor, queries, checkOpen) {
  wrap(executor, 'executeQuery', (send, args) => {
    try {
      checkOpen();
    } catch (error) {
      return Promise.reject(error);
    }
    const answer = unwatched(() => send(...args));
    return queries.note(args[0].sql, answer);
  });
  for (const method of ['withPlugin', 'withPlugins', 'withPluginAtFront', 'withoutPlugins']) {
    wrap(executor, method, (derive, args) => noteQueries(derive(...args), queries, checkOpen));
  }
  return executor;
}

module.exports = { kysely, kyselyAdapter };
