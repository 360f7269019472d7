'use strict';

// For each client: how to run SQL outside of a transaction, and within one. The guide has the same lines.

function pool(url) {
  const { Pool } = require('pg');
  const pool = new Pool({ connectionString: url });
  // Without these, a connection that dies ends the process, be it idle or not.
  pool.on('error', () => {});
  pool.on('connect', (client) => client.on('error', () => {}));
  return pool;
}

function nodePostgres(url, atAnError) {
  const connections = pool(url);
  return {
    query: (sql) => connections.query(sql),
    async transaction(work) {
      const client = await connections.connect();
      try {
        await client.query('BEGIN');
        await work((sql) => client.query(sql));
        await client.query('COMMIT');
      } catch (error) {
        await atAnError(client);
        throw error;
      } finally {
        client.release();
      }
    },
  };
}

module.exports = {
  pg: (url) => nodePostgres(url, (client) => client.query('ROLLBACK')),

  /** The same by somebody who forgets the ROLLBACK. */
  careless: (url) => nodePostgres(url, () => {}),

  /** `query` and each handler have the same connection. */
  async 'one client'(url) {
    const client = await pool(url).connect();
    const query = (sql) => client.query(sql);
    const rollBack = (error) => query('ROLLBACK').then(() => Promise.reject(error));
    return { query, transaction: (work) => query('BEGIN').then(() => work(query)).then(() => query('COMMIT'), rollBack) };
  },

  /** One connection, on which each query begins a transaction unless one is open. */
  async 'without autocommit'(url) {
    const client = await pool(url).connect();
    const query = (sql) => client.query('BEGIN').catch(() => {}).then(() => client.query(sql));
    const commit = () => client.query('COMMIT');
    return { query, transaction: (work) => work(query).then(commit, (error) => client.query('ROLLBACK').then(() => Promise.reject(error))) };
  },

  postgres(url) {
    const { default: postgres } = require('postgres');
    const sql = postgres(url, { onnotice: () => {} });
    return {
      query: (text) => sql.unsafe(text),
      transaction: (work) => sql.begin((tx) => work((text) => tx.unsafe(text))),
    };
  },

  prisma(url) {
    const { PrismaClient, PrismaPg } = require('./prisma');
    const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString: url }) });
    return {
      query: (sql) => prisma.$queryRawUnsafe(sql),
      transaction: (work) => prisma.$transaction((tx) => work((sql) => tx.$queryRawUnsafe(sql))),
    };
  },

  knex(url) {
    const knex = require('knex')({ client: 'pg', connection: url });
    return {
      query: (sql) => knex.raw(sql),
      transaction: (work) => knex.transaction((tx) => work((sql) => tx.raw(sql))),
    };
  },

  drizzle(url) {
    const { drizzle } = require('drizzle-orm/node-postgres');
    const db = drizzle(pool(url));
    return {
      query: (sql) => db.execute(sql),
      transaction: (work) => db.transaction((tx) => work((sql) => tx.execute(sql))),
    };
  },

  async typeorm(url) {
    const { DataSource } = require('typeorm');
    const source = await new DataSource({ type: 'postgres', url }).initialize();
    return {
      query: (sql) => source.query(sql),
      transaction: (work) => source.transaction((manager) => work((sql) => manager.query(sql))),
    };
  },

  sequelize(url) {
    const { Sequelize } = require('sequelize');
    const sequelize = new Sequelize(url, { logging: false });
    return {
      query: (sql) => sequelize.query(sql),
      transaction: (work) =>
        sequelize.transaction((transaction) => work((sql) => sequelize.query(sql, { transaction }))),
    };
  },
};
