'use strict';

// Like consumer.js, for setups with few connections. A body says how many milliseconds its handler waits `before` its transaction, and
// `during` it. The effect is a row in the table `effect`.

const { createInterface } = require('node:readline');
const { createInbox, exactlyOnce } = require('lambda-inbox');
const { Client, Pool } = require('pg');
const clock = require('./still-clock');

clock.stopForPostgres();

const url = process.env.DATABASE_URL;
const [name, max] = process.argv[2].split(' of ');
const options = JSON.parse(process.argv[3]);
const ignore = () => {};

async function book({ messageId, body }, run) {
  await clock.sleep(JSON.parse(body).during ?? 0);
  await run(`INSERT INTO effect VALUES ('${messageId}')`);
}

async function inTransaction(client, work) {
  try {
    await client.query('BEGIN');
    await work((sql) => client.query(sql));
    await client.query('COMMIT');
  } catch (error) {
    await client.query('ROLLBACK').catch(ignore);
    throw error;
  }
}

function withOwnTransaction(query, transaction) {
  const handler = async (record, claim) => {
    const { before } = JSON.parse(record.body);
    if (before) await clock.sleep(before);
    await transaction((run) => claim(run).then(() => book(record, run)));
  };
  return exactlyOnce('payments', query, handler, options);
}

const setups = {
  async 'one client'() {
    const client = new Client({ connectionString: url }).on('error', ignore);
    await client.connect();
    return withOwnTransaction((sql) => client.query(sql), (work) => inTransaction(client, work));
  },

  pool() {
    const pool = new Pool({ connectionString: url, max: Number(max) }).on('error', ignore).on('connect', (client) => client.on('error', ignore));
    return withOwnTransaction((sql) => pool.query(sql), async (work) => {
      const client = await pool.connect();
      await inTransaction(client, work).finally(() => client.release());
    });
  },

  postgres3() {
    const sql = require('postgres3')(url, { max: Number(max), onnotice: ignore });
    return withOwnTransaction((text) => sql.unsafe(text), (work) => sql.begin((tx) => work((text) => tx.unsafe(text))));
  },

  async createInbox() {
    const { db, run } = await require('./inbox-clients')[process.env.INBOX_CLIENT](url, Number(max));
    return createInbox('payments', db, options).handler(({ record }, tx) => book(record, (sql) => run(tx, sql)));
  },
};

async function main() {
  const consume = await setups[name]();
  for await (const line of createInterface({ input: process.stdin })) {
    const delivery = JSON.parse(line);
    const answer = await clock.invoke(delivery, (context) => consume(delivery.event, context)).catch((error) => ({ error: `${error}` }));
    process.stdout.write(`${JSON.stringify(answer)}\n`);
  }
  process.exit();
}

main();
