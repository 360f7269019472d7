'use strict';

// One handler in both forms, on a database of its own. It books the body's id, and fails for the id `bad`.

const { after, before, beforeEach, mock } = require('node:test');
const { format } = require('node:util');
const { createInbox, exactlyOnce } = require('lambda-inbox');
const { createDatabase } = require('lambda-inbox/testing');
const { Pool } = require('pg');

const shop = {
  /** What was written to the console in this test. */
  logged: '',
  booked: async () => (await shop.database.query('SELECT id FROM booking ORDER BY id')).map(({ id }) => id),
};

before(async () => {
  shop.database = await createDatabase();
  await shop.database.query('CREATE TABLE booking (id text)');
  shop.pool = new Pool({ connectionString: process.env.DATABASE_URL });
  for (const level of ['debug', 'info', 'warn', 'error']) mock.method(console, level, (...words) => (shop.logged += `${format(...words)}\n`));
});

beforeEach(async () => {
  await shop.pool.query('TRUNCATE booking, lambda_inbox.inbox');
  shop.logged = '';
});

after(async () => {
  await shop.pool.end();
  // A pool's `end` resolves before its backends have exited, so the drop may terminate one. Without a listener, its pool would throw.
  mock.method(Pool.prototype, 'emit', () => false);
  await shop.database.drop();
});

async function book({ id }, tx) {
  if (id === 'bad') throw new Error('the real error');
  await tx.query('INSERT INTO booking VALUES ($1)', [id]);
}

/** Each makes a function from `work(body, tx, record)`. */
const FORMS = {
  createInbox: (work, options) =>
    createInbox('create-inbox', shop.pool, { logger: console, ...options }).handler(({ body, record }, tx) => work(body, tx, record)),

  exactlyOnce(work, options) {
    const handler = async (record, claim) => {
      const client = await shop.pool.connect();
      try {
        await client.query('BEGIN');
        await claim((sql) => client.query(sql));
        await work(typeof record.body === 'string' ? JSON.parse(record.body) : record.body, client, record);
        await client.query('COMMIT');
      } catch (error) {
        await client.query('ROLLBACK');
        throw error;
      } finally {
        client.release();
      }
    };
    return exactlyOnce('exactly-once', (sql) => shop.pool.query(sql), handler, { logger: console, ...options });
  },
};

const outcomes = (results) => results.map(({ outcome, isRetried }) => (isRetried ? `${outcome}, retried` : outcome));

module.exports = { FORMS, book, outcomes, shop };
