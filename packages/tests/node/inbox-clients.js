'use strict';

// For each client: the `db` for createInbox, how SQL runs on `db` or on a `tx`, and the client's own nested transaction.
// Some also have the `options` that createInbox needs for them.
// `max` is the size of the pool.

const { Pool } = require('pg');

/** It has no listeners for errors, as a user's first pool has none. */
const pool = (url, max) => new Pool({ connectionString: url, max });

/** For a pool that the package cannot reach. Without the listeners, a connection that dies ends the process. */
const listeningPool = (url, max) =>
  pool(url, max)
    .on('error', () => {})
    .on('connect', (client) => client.on('error', () => {}));

const postgres = (url, max) => require('postgres').default(url, { max, onnotice: () => {} });

/** For a client that has no nested transactions of its own. */
function withSavepoint(client) {
  const nest = async (tx, work) => {
    await client.run(tx, 'SAVEPOINT inner_work');
    try {
      await work(tx);
    } catch (error) {
      await client.run(tx, 'ROLLBACK TO inner_work');
      throw error;
    }
  };
  return { ...client, nest };
}

const drizzle = (db) => ({ db, run: (on, sql) => on.execute(sql), nest: (tx, work) => tx.transaction(work) });

async function kysely(pool) {
  const { Kysely, PostgresDialect, sql } = await import(require.resolve('kysely'));
  const db = new Kysely({ dialect: new PostgresDialect({ pool }) });
  return withSavepoint({ db, run: (on, text) => sql.raw(text).execute(on) });
}

module.exports = {
  pg: (url, max) => withSavepoint({ db: pool(url, max), run: (on, sql) => on.query(sql) }),

  postgres: (url, max) => ({ db: postgres(url, max), run: (on, sql) => on.unsafe(sql), nest: (tx, work) => tx.savepoint(work) }),

  'pg-promise': (url, max) => ({
    db: require('pg-promise')({ noWarnings: true })({ connectionString: url, max }),
    run: (on, sql) => on.any(sql),
    nest: (tx, work) => tx.tx(work),
  }),

  'drizzle on pg': (url, max) => drizzle(require('drizzle-orm/node-postgres').drizzle(pool(url, max))),

  'drizzle on postgres': (url, max) => drizzle(require('drizzle-orm/postgres-js').drizzle(postgres(url, max))),

  prisma(url, max) {
    const { PrismaClient, PrismaPg } = require('./prisma');
    const db = new PrismaClient({ adapter: new PrismaPg({ connectionString: url, max }) });
    return withSavepoint({ db, run: (on, sql) => on.$executeRawUnsafe(sql) });
  },

  kysely: (url, max) => kysely(listeningPool(url, max)),

  async 'kysely with pool'(url, max) {
    const options = { pool: pool(url, max) };
    return { ...(await kysely(options.pool)), options };
  },

  knex: (url, max) => ({
    db: require('knex')({ client: 'pg', connection: url, pool: { min: 0, max }, asyncStackTraces: true }),
    run: (on, sql) => on.raw(sql),
    nest: (tx, work) => tx.transaction(work),
    commit: (tx) => tx.commit(),
  }),

  typeorm(url, max) {
    const { DataSource } = require('typeorm');
    return new DataSource({ type: 'postgres', url, poolSize: max }).initialize().then((db) => ({
      db,
      run: (on, sql) => on.query(sql),
      nest: (tx, work) => tx.transaction(work),
      commit: (tx) => tx.queryRunner.commitTransaction(),
    }));
  },

  sequelize(url, max) {
    const { Sequelize } = require('sequelize');
    const db = new Sequelize(url, { logging: false, pool: { max } });
    return {
      db,
      run: (on, sql) => db.query(sql, on === db ? {} : { transaction: on }),
      nest: (transaction, work) => db.transaction({ transaction }, work),
      commit: (tx) => tx.commit(),
    };
  },

  /** A user's own adapter, without `discard`. */
  own(url, max) {
    const connections = listeningPool(url, max);
    const db = {
      end: () => connections.end(),
      query: (sql, tx) => (tx ?? connections).query(sql),
      async transaction(work) {
        const client = await connections.connect();
        let isOpen = true;
        const tx = { query: (sql) => (isOpen ? client.query(sql) : Promise.reject(new Error('the transaction has ended'))) };
        try {
          await client.query('BEGIN');
          await work(tx).finally(() => (isOpen = false));
          await client.query('COMMIT');
        } catch (error) {
          await client.query('ROLLBACK').catch(() => {});
          throw error;
        } finally {
          client.release();
        }
      },
    };
    return withSavepoint({ db, run: (on, sql) => on.query(sql) });
  },
};
