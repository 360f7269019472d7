'use strict';

// Reaches the node-postgres pool below a PrismaClient, through Prisma's driver adapter for node-postgres.

const { AsyncLocalStorage } = require('../../ground/builtin').asyncHooks;
const { atCheckout } = require('../lend');
const { patchPrismaAdapters } = require('../patches');

/** We intercept this query in Prisma's adapter to find the adapter's pool. It never reaches the server. */
const PROBE = "SELECT 'lambda-inbox looks for the pool'";

/**
 * Our request to the adapter: `pool` receives the pool of the adapter that gets the probe, and `client` is the connection for the next
 * transaction.
 * @type {import('node:async_hooks').AsyncLocalStorage<{ pool?: unknown, client?: unknown }>}
 */
const requests = new AsyncLocalStorage();

/** The native engine of Prisma 5 and 6 calls its adapter without the caller's asynchronous context. @type {(db: any) => boolean} */
const hasClientEngine = (db) => db._engine?.name === 'ClientEngine';

/** @type {(db: any) => boolean} */
const hasPgAdapter = (db) => db._engineConfig?.adapter?.adapterName === '@prisma/adapter-pg';

class PrismaPool {
  /** The pool that was found last. @type {any} */
  current;
  /** @type {Promise<boolean> | undefined} */
  #isReachable;
  #db;
  #factory;

  /** @param {any} db A PrismaClient with the client engine and the adapter for node-postgres. */
  constructor(db) {
    this.#db = db;
    this.#factory = db._engineConfig.adapter;
    this.current = this.#factory.externalPool;
    // As in node-postgres, 0 and NaN mean the default.
    this.size = this.#factory.config?.max || 10;
  }

  /** Whether `db` is a proxy that now leads to another client, and so perhaps to another database. */
  get isReplaced() {
    return this.#db._engineConfig?.adapter !== this.#factory;
  }

  /** Returns whether we know the class of the adapter, and so can find its pool and lend it a connection. */
  patchAdapter() {
    this.#isReachable ??= patchAdapterOf(this.#factory).catch(() => false);
    return this.#isReachable;
  }

  /** Returns the pool, or undefined if we cannot reach it. After $disconnect(), Prisma creates a new pool. */
  async find() {
    if (this.current && !this.current.ending) return this.current;
    if (!(await this.patchAdapter())) return undefined;
    /** @type {{ pool?: unknown }} */
    const request = {};
    // Use the client without its extensions, because an extension might begin a transaction.
    await requests.run(request, async () => await this.#db._originalClient.$queryRawUnsafe(PROBE));
    this.current = request.pool;
    return this.current;
  }
}

/** Makes the first transaction that `begin` starts run on `client`. @type {<T>(client: unknown, begin: () => T) => T} */
const onClient = (client, begin) => requests.run({ client }, begin);

/** @type {(factory: any) => Promise<boolean>} */
async function patchAdapterOf(factory) {
  // We need an adapter only to see its class. Its own pool never connects, and we skip `dispose`, which could end the user's pool.
  const sample = await Object.create(factory, { externalPool: { value: null } }).connect();
  const methods = ['queryRaw', 'startTransaction', 'underlyingDriver'];
  if (!methods.every((name) => typeof Object.getPrototypeOf(sample)[name] === 'function')) return false;
  patchPrismaAdapters(sample, { queryRaw: answerProbe, startTransaction: startOnLentClient });
  return true;
}

/** @type {import('../patches.js').Wrapper} */
function answerProbe(send, args, adapter) {
  const request = args[0]?.sql?.includes(PROBE) && requests.getStore();
  if (!request) return send(...args);
  request.pool = adapter.underlyingDriver();
  return Promise.resolve({ columnNames: [], columnTypes: [], rows: [] });
}

/** @type {import('../patches.js').Wrapper} */
async function startOnLentClient(start, args, adapter) {
  const request = requests.getStore();
  const client = request?.client;
  if (!client) return start(...args);
  // The handler runs in the same context, and its own transactions must take other connections.
  request.client = undefined;
  const take = async () => client;
  /** @type {Promise<any> | undefined} */
  let started;
  try {
    return atCheckout(adapter.underlyingDriver(), 'connect', take, () => (started = start(...args)));
  } catch (error) {
    // A wrapper has awaited something before `pool.connect()`, so this transaction gets a connection that nobody else would release.
    started?.then(abandon).catch(() => {});
    throw error;
  }
}

/** The `rollback` of the adapter's transaction only releases its connection. @param {any} transaction */
async function abandon(transaction) {
  await transaction.executeRaw({ sql: 'ROLLBACK', args: [], argTypes: [] }).finally(() => transaction.rollback());
}

module.exports = { PrismaPool, hasClientEngine, hasPgAdapter, onClient };
