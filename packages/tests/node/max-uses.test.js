'use strict';

// A pool's `maxUses` counts messages, although the inbox keeps a connection for a whole batch.

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { deliver } = require('lambda-inbox/testing');
const { Pool } = require('pg');
const { outcomes, shop } = require('./forms');
const { inboxOn, orders } = require('./opened');

const SESSION = 'INSERT INTO booking VALUES (pg_backend_pid())';

/** Each returns the client, how it runs SQL on `tx`, how it is closed, and the inbox's options. */
const CLIENTS = {
  pg(config) {
    const db = new Pool(config);
    return [db, (tx) => tx.query(SESSION), () => db.end()];
  },
  'pg-promise'(config) {
    const db = require('pg-promise')({ noWarnings: true })(config);
    return [db, (tx) => tx.none(SESSION), () => db.$pool.end()];
  },
  prisma(config) {
    const { PrismaClient, PrismaPg } = require('./prisma');
    const db = new PrismaClient({ adapter: new PrismaPg(config) });
    return [db, (tx) => tx.$executeRawUnsafe(SESSION), () => db.$disconnect()];
  },
  async kysely(config) {
    const { Kysely, PostgresDialect, sql } = await import(require.resolve('kysely'));
    const pool = new Pool(config);
    const db = new Kysely({ dialect: new PostgresDialect({ pool }) });
    return [db, (tx) => sql.raw(SESSION).execute(tx), () => db.destroy(), { pool }];
  },
  knex(config) {
    const connectionPool = new Pool(config);
    return [require('knex')({ client: 'pg', connectionPool }), (tx) => tx.raw(SESSION), () => connectionPool.end()];
  },
  async typeorm({ connectionString: url, ...extra }) {
    const db = await new (require('typeorm').DataSource)({ type: 'postgres', url, extra }).initialize();
    return [db, (tx) => tx.query(SESSION), () => db.destroy()];
  },
  sequelize({ connectionString, ...pool }) {
    const db = new (require('sequelize').Sequelize)(connectionString, { logging: false, pool });
    return [db, (transaction) => db.query(SESSION, { transaction }), () => db.close()];
  },
};

for (const [name, create] of Object.entries(CLIENTS)) {
  for (const maxUses of [1, 3]) {
    test(`${name}: with maxUses ${maxUses}, a connection serves that many messages`, async (t) => {
      const [db, write, close, options] = await create({ connectionString: shop.database.url, max: 1, maxUses });
      t.after(close);
      const handler = inboxOn(db, options).handler(async (_, tx) => void (await write(tx)));
      assert.deepEqual(outcomes(await deliver(handler, orders(...'abcdefg'))), Array(7).fill('processed'));
      const sessions = await shop.booked();
      const uses = sessions.map((session) => sessions.filter((other) => other === session).length);
      assert.equal(Math.max(...uses), maxUses);
    });
  }
}
