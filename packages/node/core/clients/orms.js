'use strict';

// Adapters for the libraries that run a transaction themselves. Each has the form of a user's own adapter: see index.d.ts.

const { hasEnded } = require('./driver');
const { fence, prepare, stateOf } = require('./node-postgres');
const { checkVersion } = require('./postgres-js');

/** @import { Adapter } from '../../index.js' */

/** For a library whose `tx` refuses each query from its ROLLBACK on. The ROLLBACK then makes the connection safe for others. */
const byRollBack = () => {};

/** @type {(db: any) => Adapter<any>} */
function drizzle(db) {
  const client = db.$client ?? db.session?.client;
  /** @type {Adapter<any>} */
  const adapter = { transaction: (work) => db.transaction(work), query: (sql, tx = db) => tx.execute(sql) };
  if (typeof client?.unsafe === 'function') {
    checkVersion(client);
    return { ...adapter, discard: byRollBack };
  }
  // We do not know the connections of its other drivers.
  if (typeof client?.connect !== 'function' || typeof client.on !== 'function') return adapter;
  prepare(client);
  return {
    ...adapter,
    // We take the connection ourselves, because Drizzle never gives it back if BEGIN fails.
    async transaction(work) {
      const session = Object.assign(Object.create(db.session), { client: await client.connect() });
      const connection = session.client;
      try {
        await session.transaction((/** @type {any} */ tx) => fenced(session, 'client', () => work(tx)));
      } finally {
        // It is closed unless its BEGIN and its end have both arrived.
        connection.release(session.client === connection || !stateOf(connection).isIdle);
      }
    },
    discard: (tx) => Object.getPrototypeOf(tx.session.client).end(),
  };
}

/** @type {(source: any) => Adapter<any>} */
function typeorm(source) {
  /** @type {Promise<unknown> | undefined} */
  let initializing;
  // A function in CommonJS cannot await this at its start.
  const ready = async () => {
    if (!source.isInitialized) await (initializing ??= source.initialize().finally(() => (initializing = undefined)));
    return source;
  };
  return {
    transaction: async (work) =>
      (await ready()).transaction((/** @type {any} */ tx) => fenced(tx.queryRunner, 'databaseConnection', () => work(tx))),
    query: async (sql, tx) => (tx ?? (await ready())).query(sql),
    discard: (tx) => Object.getPrototypeOf(tx.queryRunner.databaseConnection).end(),
  };
}

/**
 * Drizzle's `tx` takes queries for ever, and TypeORM's until its ROLLBACK has ended. So we fence the client that they hold.
 * @type {(holder: any, name: string, work: () => Promise<unknown>) => Promise<void>}
 */
async function fenced(holder, name, work) {
  const client = holder[name];
  const { tx, close, awaitEnd } = fence(client);
  // An emitter writes to `this`, which must be the client itself.
  holder[name] = Object.assign(tx, { removeListener: client.removeListener.bind(client) });
  try {
    await work();
  } catch (error) {
    close();
    throw error;
  } finally {
    // After a success it stays open until the COMMIT, because the ORM's hooks may still write.
    awaitEnd();
  }
}

/**
 * Knex and Sequelize refuse queries after their own ROLLBACK, but not after one in a handler's SQL. Their pools know a client by its
 * identity, so we fence the client itself.
 * @type {(client: any, work: () => Promise<unknown>) => Promise<void>}
 */
async function fencedInPlace(client, work) {
  const { query } = client;
  client.query = fence(client).tx.query;
  await work().finally(() => (client.query = query));
}

/** @type {(db: any) => Adapter<any>} */
function prisma(db) {
  return {
    // By default it gives up after 5 s, and waits 2 s for a connection.
    transaction: (work, { timeoutMs }) => db.$transaction(work, { timeout: timeoutMs, maxWait: timeoutMs }),
    query: (sql, tx = db) => tx.$queryRawUnsafe(sql),
    // A nested write is several statements, and would go on behind a ROLLBACK. We cannot reach the socket.
    discard: (tx) => tx.$queryRawUnsafe('SELECT pg_terminate_backend(pg_backend_pid())'),
  };
}

/** @type {(db: any) => Adapter<any>} */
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
    query: (sql, tx = db) =>
      tx.executeQuery({ sql, parameters: [], query: { kind: 'RawNode', sqlFragments: [sql], parameters: [] }, queryId: {} }),
    discard: byRollBack,
  };
}

/** @type {(db: any) => Adapter<any>} */
function knex(db) {
  return {
    async transaction(work) {
      // If a handler ends it by tx.rollback(), Knex resolves at once. We must still wait for the handler.
      /** @type {Promise<void> | undefined} */
      let working;
      await db
        .transaction(
          (/** @type {any} */ tx) =>
            (working = tx.client.acquireConnection().then((/** @type {any} */ client) => fencedInPlace(client, () => work(tx)))),
        )
        .finally(() => working);
    },
    query: (sql, tx = db) => tx.raw(sql),
    discard: async (tx) => !tx.isCompleted() && (await tx.client.acquireConnection()).end(),
  };
}

/** @type {(db: any) => Adapter<any>} */
function sequelize(db) {
  return {
    transaction: (work) => db.transaction((/** @type {any} */ tx) => fencedInPlace(tx.connection, () => work(tx))),
    // It logs each query by default, and ours can have a message's body.
    query: (sql, transaction = null) => db.query(sql, { transaction, logging: false, useMaster: true }),
    discard: (tx) => !tx.finished && tx.connection.end(),
  };
}

module.exports = { drizzle, knex, kysely, prisma, sequelize, typeorm };
