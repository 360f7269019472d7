'use strict';

// Installs every change to the user's clients that outlasts a message. The patches detect writes outside of `tx`, implement `join` and
// hooks, and show whether a COMMIT has succeeded. Calls outside of a handler pass through unchanged, except that the `error` listener keeps
// any dropped connection of the pool from crashing the process. Each function installs its patch once, however often it is called.

const { wrap } = require('./wrap');

/** @import { EventEmitter } from 'node:events' */

/** @typedef {Parameters<typeof wrap>[2]} Wrapper */

/** The next query reports the error. */
const noop = () => {};

/** @type {(emitter: EventEmitter, event: string, listener: (...args: any[]) => void) => void} */
function addListenerIfMissing(emitter, event, listener) {
  if (!emitter.listeners(event).includes(listener)) emitter.on(event, listener);
}

/** Without a listener, a node-postgres connection that dies crashes the process. @type {(emitter: EventEmitter) => void} */
const ignoreErrors = (emitter) => addListenerIfMissing(emitter, 'error', noop);

/** @type {(pool: EventEmitter) => void} */
function ignorePoolErrors(pool) {
  addListenerIfMissing(pool, 'acquire', ignoreErrors);
  ignoreErrors(pool);
}

/**
 * Wraps the methods that take a connection from a pool and return it.
 * @type {(checkout: import('./driver.js').Checkout, wrappers: { take: Wrapper, giveBack: (method: string) => Wrapper }) => void}
 */
function patchCheckout({ owner, take, giveBack = [] }, wrappers) {
  wrap(owner, take, wrappers.take);
  for (const method of giveBack) wrap(owner, method, wrappers.giveBack(method));
}

/**
 * Wraps the `query` of a node-postgres pool, and calls `onClient` for each connection that the pool has or opens.
 * @type {(pool: any, patch: { query: Wrapper, onClient(client: unknown): void, onRelease(error: unknown, client: object): void }) => void}
 */
function patchPgPool(pool, { query, onClient, onRelease }) {
  wrap(pool, 'query', query);
  if (pool.listeners?.('release').includes(onRelease) !== false) return;
  pool.on('release', onRelease);
  pool.on('connect', onClient);
  for (const client of pool._clients ?? []) onClient(client);
}

/** @type {(client: unknown, query: Wrapper) => void} */
const patchPgClient = (client, query) => wrap(client, 'query', query);

/**
 * Listens to messages of the server that node-postgres does not pass on. Call it once for each client. pg-native has no such messages.
 * @type {(client: any, listeners: Record<'readyForQuery' | 'commandComplete' | 'notice', (message: any) => unknown>) => void}
 */
function listenToServer(client, listeners) {
  for (const [event, listener] of Object.entries(listeners)) client.connection?.on(event, listener);
}

/** All instances of postgres.js share the prototype of their queries. @type {(sql: any, run: Wrapper) => void} */
const patchPostgresJsQueries = (sql, run) => wrap(Object.getPrototypeOf(sql.unsafe('')), 'run', run);

const optionsWithListener = new WeakSet();

/** @type {(options: any, listener: (notice: any) => void) => void} */
function listenToPostgresJsNotices(options, listener) {
  if (optionsWithListener.has(options)) return;
  optionsWithListener.add(options);
  const onnotice = options.onnotice ?? ((/** @type {unknown} */ notice) => console.log(notice));
  options.onnotice = (/** @type {unknown} */ notice) => {
    listener(notice);
    return onnotice && onnotice(notice);
  };
}

/** Each transaction, and each `withSchema`, has its own executor, so this patches their class. @type {(db: any, execute: Wrapper) => void} */
const patchKyselyExecutors = (db, execute) => wrap(Object.getPrototypeOf(db.getExecutor()), 'executeQuery', execute);

/** @type {(db: any, request: Wrapper) => void} */
const patchPrismaRequests = (db, request) => wrap(db._requestHandler, 'request', request);

/**
 * Prisma creates a new adapter whenever it connects, so this patches their class.
 * @type {(adapter: any, wrappers: { queryRaw: Wrapper, startTransaction: Wrapper }) => void}
 */
function patchPrismaAdapters(adapter, { queryRaw, startTransaction }) {
  wrap(Object.getPrototypeOf(adapter), 'queryRaw', queryRaw);
  wrap(Object.getPrototypeOf(adapter), 'startTransaction', startTransaction);
}

/** @type {(source: any, initialize: Wrapper) => void} */
const patchTypeormInitialize = (source, initialize) => wrap(source, 'initialize', initialize);

/** @type {(db: any, wrappers: { transaction: Wrapper, initPools: Wrapper }) => void} */
function patchSequelize(db, { transaction, initPools }) {
  wrap(db, 'transaction', transaction);
  // Sequelize 7 has one pool for life, and throws if its connection manager is read.
  if (!db.pool) wrap(db.connectionManager, 'initPools', initPools);
}

/** Sequelize 7 sends each query through `queryRaw`. @type {(db: any, query: Wrapper) => void} */
const patchSequelizeQueries = (db, query) => wrap(db, db.queryRaw ? 'queryRaw' : 'query', query);

module.exports = {
  ignoreErrors,
  ignorePoolErrors,
  listenToPostgresJsNotices,
  listenToServer,
  patchCheckout,
  patchKyselyExecutors,
  patchPgClient,
  patchPgPool,
  patchPostgresJsQueries,
  patchPrismaAdapters,
  patchPrismaRequests,
  patchSequelize,
  patchSequelizeQueries,
  patchTypeormInitialize,
};
