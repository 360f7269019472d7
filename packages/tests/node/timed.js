'use strict';

// Like consumer.js, in the form that the command line names. A body says how many seconds its handler takes, and whether it blocks the
// thread. The variable POOL is the size of the pool.

const { createInterface } = require('node:readline');
const { createInbox, exactlyOnce } = require('lambda-inbox');
const { Pool } = require('pg');
const clock = require('./still-clock');

clock.stopForPostgres();

const [form, options] = [process.argv[2], JSON.parse(process.argv[3])];
const pool = new Pool({ connectionString: process.env.DATABASE_URL, max: Number(process.env.POOL) });
pool.on('error', () => {});
pool.on('connect', (client) => client.on('error', () => {}));

async function work(id, { takes = 0, blocks }, client) {
  await client.query('INSERT INTO effect VALUES ($1)', [id]);
  if (blocks) clock.block(600_000);
  if (takes) await clock.sleep(1000 * takes);
}

async function book(record, claim) {
  const client = await pool.connect();
  try {
    await client.query('BEGIN');
    await claim((sql) => client.query(sql));
    await work(record.messageId, JSON.parse(record.body), client);
    await client.query('COMMIT');
  } catch (error) {
    await client.query('ROLLBACK').catch(() => {});
    throw error;
  } finally {
    client.release();
  }
}

async function main() {
  const logger = { debug() {}, info() {}, warn: console.error, error: console.error };
  const consume =
    form === 'createInbox'
      ? createInbox('payments', pool, { ...options, logger }).handler((message, tx) => work(message.id, message.body, tx))
      : exactlyOnce('payments', (sql) => pool.query(sql), book, options);
  for await (const line of createInterface({ input: process.stdin })) {
    const delivery = JSON.parse(line);
    const answer = await clock.invoke(delivery, (context) => consume(delivery.event, context)).catch((error) => ({ error: `${error}` }));
    process.stdout.write(`${JSON.stringify(answer)}\n`);
  }
  process.exit();
}

main();
