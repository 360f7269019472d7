'use strict';

// The clients as a service uses them: `run` on the module's client, and `transaction` for one of its own.

const { Pool } = require('pg');
const { shop } = require('./forms');
const { open } = require('./opened');

const JOINING = ['pg', 'pg-promise', 'drizzle on pg', 'prisma', 'kysely', 'knex', 'typeorm', 'sequelize'];
const WATCHED = [...JOINING, 'postgres', 'drizzle on postgres'];

const TRANSACTIONS = {
  async pg(pool, work) {
    const client = await pool.connect();
    try {
      await client.query('BEGIN');
      await work(client);
      await client.query('COMMIT');
    } catch (error) {
      await client.query('ROLLBACK');
      throw error;
    } finally {
      client.release();
    }
  },
  'pg-promise': (db, work) => db.tx(work),
  postgres: (db, work) => db.begin(work),
  prisma: (db, work) => db.$transaction(work),
  kysely: (db, work) => db.transaction().execute(work),
};

const ON_A_POOL = {
  prisma: (pool) => new (require('./prisma').PrismaClient)({ adapter: new (require('@prisma/adapter-pg').PrismaPg)(pool) }),
  async kysely(pool) {
    const { Kysely, PostgresDialect } = await import(require.resolve('kysely'));
    return new Kysely({ dialect: new PostgresDialect({ pool }) });
  },
};

/** `joinable` is what createInbox takes with the option join. */
async function service(t, name, max = 3) {
  const client = await open(t, name, max);
  const pool = ON_A_POOL[name] && new Pool({ connectionString: shop.database.url, max });
  t.after(() => pool?.end());
  const db = pool ? await ON_A_POOL[name](pool) : client.db;
  return {
    db,
    joinable: pool ?? db,
    run: async (sql, on = db) => await client.run(on, sql),
    transaction: (work) => TRANSACTIONS[name]?.(db, work) ?? db.transaction(work),
    nest: name === 'prisma' ? (tx, work) => tx.$transaction(work) : client.nest,
  };
}

/** A promise with its `open`. */
function gate() {
  let open;
  return Object.assign(new Promise((resolve) => (open = resolve)), { open });
}

const ignore = () => {};
const refuse = () => Promise.reject(new Error('sold out'));

module.exports = { JOINING, WATCHED, gate, ignore, refuse, service };
