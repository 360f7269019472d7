'use strict';

// Each client as a service uses it: SQL, transactions and models. The inbox gets the `pool` if there is one, and otherwise `db`.

const { Pool } = require('pg');

const TABLES = ['stock', 'wallet', 'ledger'];

const ignore = () => {};
const poolOf = (url) => new Pool({ connectionString: url }).on('error', ignore).on('connect', (it) => it.on('error', ignore));
const forTables = (define) => Object.fromEntries(TABLES.map((name) => [name, define(name)]));

function bySql({ sql }) {
  return (on, table) => ({
    find: async (id, locks) => (await sql(on, `SELECT * FROM ${table} WHERE id = ${id}${locks ? ' FOR UPDATE' : ''}`))[0],
    count: async (owner) => (await sql(on, `SELECT count(*) FROM ${table} WHERE owner = ${owner}`))[0].count,
    insert: (row) => sql(on, `INSERT INTO ${table} (${Object.keys(row)}) VALUES (${Object.values(row)})`),
    add: (id, more) => sql(on, `UPDATE ${table} SET amount = amount + ${more} WHERE id = ${id}`),
    save: ({ id, amount }) => sql(on, `UPDATE ${table} SET amount = ${amount} WHERE id = ${id}`),
  });
}

const byHand = (sql, begin, commit, rollback) => async (on, work) => {
  await sql(on, begin);
  try {
    await work(on);
    await sql(on, commit);
  } catch (error) {
    await sql(on, rollback);
    throw error;
  }
};

let savepoints = 0;

const bySavepoint = (sql) => (on, work) => {
  const savepoint = `SAVEPOINT own_${++savepoints}`;
  return byHand(sql, savepoint, `RELEASE ${savepoint}`, `ROLLBACK TO ${savepoint}`)(on, work);
};

const clients = {
  pg(url) {
    const sql = async (on, text) => (await on.query(text)).rows;
    const transaction = async (db, work) => {
      const client = await db.connect();
      await byHand(sql, 'BEGIN', 'COMMIT', 'ROLLBACK')(client, work).finally(() => client.release());
    };
    return { db: poolOf(url), sql, transaction, nested: bySavepoint(sql) };
  },

  'pg-promise': (url) => ({ db: require('pg-promise')()(url), sql: (on, text) => on.any(text), transaction: (on, work) => on.tx(work) }),

  drizzle(url) {
    const { eq, sql } = require('drizzle-orm');
    const { integer, pgTable, serial } = require('drizzle-orm/pg-core');
    const tables = forTables((name) => pgTable(name, { id: serial().primaryKey(), owner: integer(), amount: integer() }));
    return {
      db: require('drizzle-orm/node-postgres').drizzle(poolOf(url)),
      sql: async (on, text) => (await on.execute(text)).rows,
      transaction: (on, work) => on.transaction(work),
      model(on, name) {
        const table = tables[name];
        const select = (id) => on.select().from(table).where(eq(table.id, id));
        const save = ({ id, amount }) => on.update(table).set({ amount }).where(eq(table.id, id));
        return {
          find: async (id, locks) => (await (locks ? select(id).for('update') : select(id)))[0],
          count: (owner) => on.$count(table, eq(table.owner, owner)),
          insert: (row) => on.insert(table).values(row),
          add: (id, more) => save({ id, amount: sql`${table.amount} + ${more}` }),
          save,
        };
      },
    };
  },

  knex: (url) => ({
    db: require('knex')({ client: 'pg', connection: url }),
    sql: async (on, text) => (await on.raw(text)).rows,
    transaction: (on, work) => on.transaction(work),
    model: (on, table) => ({
      find: (id, locks) => (locks ? on(table).forUpdate() : on(table)).where({ id }).first(),
      count: async (owner) => (await on(table).where({ owner }).count())[0].count,
      insert: (row) => on(table).insert(row),
      add: (id, more) => on(table).where({ id }).increment('amount', more),
      save: ({ id, amount }) => on(table).where({ id }).update({ amount }),
    }),
  }),

  async typeorm(url) {
    const { DataSource, EntitySchema } = require('typeorm');
    const columns = { id: { type: 'int', primary: true, generated: true }, owner: { type: 'int' }, amount: { type: 'int' } };
    const entities = TABLES.map((name) => new EntitySchema({ name, columns }));
    return {
      db: await new DataSource({ type: 'postgres', url, entities }).initialize(),
      sql: (on, text) => on.query(text),
      transaction: (on, work) => on.transaction(work),
      model(on, name) {
        const table = on.getRepository(name);
        return {
          find: (id, locks) => table.findOne({ where: { id }, lock: locks ? { mode: 'pessimistic_write' } : undefined }),
          count: (owner) => table.countBy({ owner }),
          // It sends a generated column only if that is named.
          insert: (row) =>
            row.id ? table.createQueryBuilder().insert().into(name, Object.keys(row)).values(row).execute() : table.save(row),
          add: (id, more) => table.increment({ id }, 'amount', more),
          save: (row) => table.save(row),
        };
      },
    };
  },

  sequelize(url) {
    const { Sequelize, INTEGER } = require('sequelize');
    const db = new Sequelize(url, { logging: false, define: { timestamps: false, freezeTableName: true } });
    const tables = forTables((name) => db.define(name, { owner: INTEGER, amount: INTEGER }));
    const within = (on) => (on === db ? {} : { transaction: on });
    return {
      db,
      sql: async (on, text) => (await db.query(text, within(on)))[0],
      transaction: (on, work) => db.transaction(within(on), work),
      model: (on, name) => ({
        find: (id, lock) => tables[name].findByPk(id, { lock, ...within(on) }),
        count: (owner) => tables[name].count({ where: { owner }, ...within(on) }),
        insert: (row) => tables[name].create(row, within(on)),
        add: (id, by) => tables[name].increment('amount', { by, where: { id }, ...within(on) }),
        save: (row) => row.save(within(on)),
      }),
    };
  },

  prisma(url) {
    const { PrismaClient, PrismaPg } = require('../../node/prisma');
    const adapter = new PrismaPg(poolOf(url));
    // On a busy machine, its own timeouts would roll back a transaction that commits in the other run.
    const db = new PrismaClient({ adapter, transactionOptions: { maxWait: 60_000, timeout: 60_000 } });
    const sql = (on, text) => on.$queryRawUnsafe(text);
    return {
      db,
      sql,
      transaction: (on, work) => on.$transaction(work),
      batch: (writes) => db.$transaction(writes),
      model: (on, name) => ({
        find: (id, locks) => (locks ? bySql({ sql })(on, name).find(id, locks) : on[name].findUnique({ where: { id } })),
        count: (owner) => on[name].count({ where: { owner } }),
        insert: (data) => on[name].create({ data }),
        add: (id, increment) => on[name].update({ where: { id }, data: { amount: { increment } } }),
        save: ({ id, amount }) => on[name].updateMany({ where: { id }, data: { amount } }),
      }),
    };
  },

  async kysely(url) {
    const { CompiledQuery, Kysely, PostgresDialect } = await import(require.resolve('kysely'));
    const pool = poolOf(url);
    const sql = async (on, text) => (await on.executeQuery(CompiledQuery.raw(text))).rows;
    return {
      db: new Kysely({ dialect: new PostgresDialect({ pool }) }),
      pool,
      sql,
      transaction: (on, work) => on.transaction().execute(work),
      nested: bySavepoint(sql),
      model(on, table) {
        const rows = on.selectFrom(table);
        const save = ({ id, amount }) => on.updateTable(table).set({ amount }).where('id', '=', id).execute();
        return {
          find: (id, locks) => (locks ? rows.forUpdate() : rows).selectAll().where('id', '=', id).executeTakeFirst(),
          count: async (owner) => (await rows.select('id').where('owner', '=', owner).execute()).length,
          insert: (row) => on.insertInto(table).values(row).execute(),
          add: (id, more) => save({ id, amount: (it) => it('amount', '+', more) }),
          save,
        };
      },
    };
  },
};

module.exports = { TABLES, bySql, clients };
