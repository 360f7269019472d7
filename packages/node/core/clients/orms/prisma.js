'use strict';

// With its adapter for node-postgres, Prisma runs on a connection that we hold. Otherwise it takes one itself. In both cases we watch its
// operations rather than their SQL, because one operation can be several statements.

const { nextTurn } = require('../../ground/deadline');
const { NotLent } = require('../driver');
const { levelOf } = require('../isolation');
const { lendToOrm } = require('../lend');
const { mustReleaseAfterEachMessage, nodePostgres } = require('../node-postgres');
const { patchPrismaRequests } = require('../patches');
const { Queries } = require('../queries');
const { guarded } = require('../run');
const { PrismaPool, hasClientEngine, hasPgAdapter, onClient } = require('./prisma-pool');

/** @import { Client, OrmAdapter, Watchable } from '../driver.js' */

/** The open transactions of all inboxes, by their id. @type {Map<unknown, InstanceType<typeof Queries>>} */
const ours = new Map();
/** @type {WeakMap<object, InstanceType<typeof Queries>>} */
const ended = new WeakMap();

const FIX = 'use tx, including in every Prisma extension, or call createInbox with the Pool and the join option';

/** @type {(db: any) => Client} */
function prisma(db) {
  const adapter = prismaAdapter(db);
  if (!hasClientEngine(db) || !hasPgAdapter(db) || hasOwnTransaction(db)) return adapter;
  const pool = new PrismaPool(db);
  const level = levelOf(db._engineConfig.transactionOptions?.isolationLevel);
  const lend = lendToOrm(async (client, work, { timeoutMs }) => {
    if (pool.isReplaced || hasOwnTransaction(db)) throw new NotLent();
    return onClient(client, () => adapter.transaction(work, { timeoutMs }));
  }, level);
  return {
    adapter,
    level,
    query: adapter.query,
    watch: adapter.watch,
    watchNested,
    size: pool.size,
    idle: () => pool.current?.idleCount ?? 0,
    needsItBack: () => !pool.current || mustReleaseAfterEachMessage(pool.current),
    async connect() {
      const found = !pool.isReplaced && (await pool.patchAdapter()) && (await pool.find());
      if (!found) throw new NotLent();
      return nodePostgres(found, lend).connect();
    },
  };
}

/**
 * Whether an extension, a subclass or a test has replaced `$transaction`. That code may send queries or begin transactions of its own.
 * @type {(db: any) => boolean}
 */
function hasOwnTransaction(db) {
  let owner = db._originalClient;
  while (owner && !Object.hasOwn(owner, '_transactionWithCallback')) owner = Object.getPrototypeOf(owner);
  return db.$transaction !== owner?.$transaction;
}

/** @type {(db: any) => OrmAdapter & Watchable} */
function prismaAdapter(db) {
  return {
    // By default it gives up after 5 s, and waits 2 s for a connection.
    transaction: (work, { timeoutMs }) =>
      db.$transaction((/** @type {any} */ tx) => withQueries(tx, work), { timeout: timeoutMs, maxWait: timeoutMs }),
    query: (/** @type {string} */ sql, tx = db) => tx.$queryRawUnsafe(sql),
    // A nested write is several statements, and would continue after a ROLLBACK. On this path we cannot reach the socket.
    discard: (tx) => tx.$queryRawUnsafe('SELECT pg_terminate_backend(pg_backend_pid())'),
    watch() {
      if (!db._createPrismaPromise || !db._requestHandler?.request) return [];
      patchPrismaRequests(db, watchRequest);
      return [db._requestHandler];
    },
    watchNested,
  };
}

/** @type {(tx: any, work: import('../driver.js').Handle) => Promise<void>} */
async function withQueries(tx, work) {
  const queries = new Queries();
  const transaction = await tx._createPrismaPromise?.(async (/** @type {unknown} */ it) => it);
  if (!transaction?.id) return work(tx);
  ours.set(transaction.id, queries);
  await work(tx, queries).finally(() => {
    ours.delete(transaction.id);
    ended.set(transaction, queries);
  });
}

/** @type {import('../patches.js').Wrapper} */
function watchRequest(send, [request], owner) {
  const queries = ours.get(request.transaction?.id);
  if (queries) return queries.note(sqlOf(request), send(request));
  const late = ended.get(request.transaction);
  late?.onLate();
  return late
    ? send(request)
    : guarded(
        owner,
        () => sqlOf(request),
        () => send(request),
        FIX,
      );
}

/** A statement that stands for the operation. @type {(request: any) => string} */
function sqlOf({ action, modelName, protocolQuery }) {
  if (/^(create|upsert)/.test(action)) return `INSERT INTO ${modelName}`;
  if (/^update/.test(action)) return `UPDATE ${modelName} SET`;
  return /^delete/.test(action) ? `DELETE FROM ${modelName}` : String(protocolQuery?.query?.arguments?.query ?? '');
}

let savepoints = 0;

/** @type {import('../nested.js').WatchNested} */
function watchNested(tx, nesting) {
  const { note, queries } = nesting;
  /** @type {(work: any, options: unknown) => Promise<unknown>} */
  const savepoint = async (work, options) => {
    const name = (savepoints += 1);
    // An operation that is under way may send its write after the savepoint.
    await nextTurn().then(() => queries.answered());
    queries.note(`SAVEPOINT ${name}`, Promise.resolve());
    try {
      return await tx.$transaction((/** @type {any} */ inner) => work(watchNested(inner, nesting)), options);
    } catch (error) {
      queries.note(`ROLLBACK TO ${name}`, Promise.resolve());
      throw error;
    }
  };
  /** @type {(work: unknown, options?: { isolationLevel?: string }) => unknown} */
  const nested = (work, options) => {
    note(options?.isolationLevel);
    return typeof work === 'function' ? queries.nest(() => savepoint(work, options)) : tx.$transaction(work, options);
  };
  // A property that we set on `tx` would reach the client.
  return tx.$transaction ? new Proxy(tx, { get: (_, name) => (name === '$transaction' ? nested : tx[name]) }) : tx;
}

module.exports = { prisma, prismaAdapter };
