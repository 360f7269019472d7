'use strict';

// A PrismaClient with the option `join`. We hold a connection of its node-postgres pool, and Prisma's queries join at that pool.

const { AsyncLocalStorage } = require('../../ground/builtin').asyncHooks;
const { ofPool, watchCheckouts } = require('../checkout');
const { nodePostgres } = require('../node-postgres');
const { patchPrismaAdapters } = require('../patches');

/** @import { Client } from '../driver.js' */

const NATIVE_ENGINE =
  "join does not support the native query engine of Prisma 5 and 6, because it sends queries without the handler's context, so each " +
  'retry would repeat their writes. Use Prisma 7, or Prisma 6.16 or later with engineType = "client" in the generator block of the ' +
  'schema. Otherwise remove join, and write through tx with the option strict';

const OTHER_ADAPTER =
  'join needs node-postgres: create the PrismaClient with the adapter PrismaPg of @prisma/adapter-pg, or remove join, and write through ' +
  'tx with the option strict';

/** We intercept this query in Prisma's adapter to find the adapter's pool. It never reaches the server. */
const PROBE = "SELECT 'lambda-inbox looks for the pool'";

/** Receives the pool of the adapter that gets the probe. @type {import('node:async_hooks').AsyncLocalStorage<{ pool?: unknown }>} */
const probes = new AsyncLocalStorage();

/** @type {(db: any) => Client} */
function joinedPrisma(db) {
  const factory = db._engineConfig?.adapter;
  if (db._engine?.name !== 'ClientEngine') throw new TypeError(NATIVE_ENGINE);
  if (factory?.adapterName !== '@prisma/adapter-pg') throw new TypeError(OTHER_ADAPTER);
  let pool = factory.externalPool;
  const checkouts = () => [ofPool(pool)];
  const currentPool = async () => {
    // After $disconnect(), Prisma creates a new pool.
    if (!pool || pool.ending) pool = await findPool(db, factory);
    watchCheckouts(checkouts(), true);
    return pool;
  };
  /** The handler's `tx` is the client itself, because all its queries join. @type {import('../node-postgres.js').Lend} */
  const lend = async (fence, loan) => {
    await loan.handle(db, fence.queries, fence).finally(() => (fence.isClosed = true));
    await loan.commit();
  };
  return {
    size: factory.config?.max ?? 10,
    idle: () => pool?.idleCount ?? 0,
    query: (/** @type {string} */ sql, tx = db) => tx.$queryRawUnsafe(sql),
    checkouts,
    connect: async () => nodePostgres(await currentPool(), lend).connect(),
  };
}

/** Finds a pool that Prisma has created and keeps in private fields. @type {(db: any, factory: any) => Promise<unknown>} */
async function findPool(db, factory) {
  const sample = await factory.connect();
  patchPrismaAdapters(sample, (send, args, adapter) => {
    const probe = args[0]?.sql?.includes(PROBE) && probes.getStore();
    if (!probe) return send(...args);
    probe.pool = adapter.underlyingDriver();
    return Promise.resolve({ columnNames: [], columnTypes: [], rows: [] });
  });
  await sample.dispose();
  /** @type {{ pool?: unknown }} */
  const probe = {};
  // Use the client without its extensions, because an extension might begin a transaction.
  await probes.run(probe, async () => await db._originalClient.$queryRawUnsafe(PROBE));
  if (!probe.pool)
    throw new TypeError('join cannot find the pool of this version of Prisma: create a Pool, and pass it to new PrismaPg(pool)');
  return probe.pool;
}

module.exports = { joinedPrisma };
