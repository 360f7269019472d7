'use strict';

// The twin of consumer.rs for Node, with node-postgres. SETUP names the form of the handler and its connections.
// With ORM, createInbox gets Drizzle or Knex. With JOIN, the handler writes through the pool. `make soak` runs this file too.

const { setTimeout: sleep } = require('node:timers/promises');
const { Permanent, createInbox, exactlyOnce } = require('lambda-inbox');
const { Client, Pool } = require('pg');

const { DATABASE_URL: connectionString, DEFECT, DEFECT_EVERY, JOIN, NEXT_QUEUE, ORM, SERVICE, SETUP, WRITER } = process.env;
// exactlyOnce tells no key, so we take it from what the claim has noted in the transaction.
const KEY = "coalesce($6, split_part(current_setting('inbox.claimed', true), ' ', 3), '')";
const INSERT = `INSERT INTO entry (service, writer, number, account, amount, key) VALUES ($1, $2, $3, $4, $5, ${KEY})`;

const ignore = () => {};
// Standard error is for the lines that the torture counts.
const logger = { debug: ignore, info: ignore, warn: console.log, error: console.log };
process.on('uncaughtExceptionMonitor', (error) => console.error(`panicked: ${error}`));

/** A record of DynamoDB has the payment as a text in its new image. */
function paymentOf(text) {
  try {
    const body = JSON.parse(text);
    return body.dynamodb ? JSON.parse(body.dynamodb.NewImage.body.S) : body;
  } catch {
    throw new Permanent('the body is no payment');
  }
}

async function book(client, { number, account, amount, trouble }, key, receives) {
  if (DEFECT && number % DEFECT_EVERY === 0) {
    if (DEFECT === 'lacks-a-column') await client.query('SELECT missing FROM entry');
    throw new (DEFECT === 'refuses' ? Permanent : Error)('a bad release');
  }
  // It writes afterwards, because nothing must let that write commit without its key.
  if (trouble?.startsWith('slow-')) await sleep(Number(trouble.slice('slow-'.length)));
  await client.query(INSERT, [SERVICE, WRITER, number, account, amount, key]);
  if (trouble === 'kills') process.exit(137);
  if (trouble === 'always-hangs') await new Promise(ignore);
  if (trouble === 'always-blocks') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
  if (!trouble?.startsWith('handler-') || receives > 1) return;
  // A parked record that is due runs with a receive count of 1 each time.
  if ((await client.query("SELECT to_regclass('public.mended') AS mended")).rows[0].mended) return;
  console.error(trouble);
  const result = client.query(trouble === 'handler-hangs' ? 'SELECT pg_sleep(10)' : 'SELECT 1 / 0');
  // A permanent error is retried sooner. The retry then succeeds, which tests the group's order.
  const failure = SERVICE.endsWith('.fifo') ? result.catch((error) => Promise.reject(new Permanent(error.message))) : result;
  // Half of the handlers ignore the error.
  await (number % 2 ? failure : failure.catch(ignore));
}

function newPool() {
  const pool = new Pool({ connectionString, max: SETUP.endsWith('two') ? 2 : 1 });
  return pool.on('error', ignore).on('connect', (client) => client.on('error', ignore));
}

/** One client in place of a pool. The guide forbids it, but it must not book twice. */
function newClient() {
  const client = new Client({ connectionString }).on('error', ignore);
  client.connect().catch(ignore);
  client.release = ignore;
  return { query: (sql) => client.query(sql), connect: async () => client };
}

/** The inbox's client, and how a handler's `tx` runs a query of node-postgres. */
function clientOf(pool) {
  if (!ORM) return [pool, (tx) => tx];
  if (pool.options.max === 1) {
    const knex = require('knex')({ client: 'pg', connection: connectionString, pool: { min: 0, max: 1 } });
    return [knex, (tx) => ({ query: (text, values) => tx.raw(text.replace(/\$\d/g, '?'), values) })];
  }
  const { sql } = require('drizzle-orm');
  const db = require('drizzle-orm/node-postgres').drizzle(pool);
  return [db, (tx) => ({ query: (text, values = []) => tx.execute(sql(text.split(/\$\d/), ...values)) })];
}

function withInbox(pool) {
  const [client, asPg] = clientOf(pool);
  // The torture's SQS sends no checksums.
  const sqs = NEXT_QUEUE && new (require('@aws-sdk/client-sqs').SQS)({ md5: false });
  const inbox = createInbox(SERVICE, client, { concurrency: pool.options.max, join: Boolean(JOIN), logger, sqs });
  return inbox.handler(async (message, tx) => {
    const payment = paymentOf(message.text);
    if (NEXT_QUEUE) await inbox.publish(tx, NEXT_QUEUE, payment, { group: message.group });
    await book(JOIN ? pool : asPg(tx), payment, message.key.id, message.receiveCount);
  });
}

/** As in docs/guide/existing-code.md#managing-the-transaction-yourself. */
function withOwnTransaction(pool) {
  const handler = async (record, claim) => {
    const client = await pool.connect();
    try {
      await client.query('BEGIN');
      await claim((sql) => client.query(sql));
      await book(client, paymentOf(record.body), null, Number(record.attributes.ApproximateReceiveCount));
      await client.query('COMMIT');
    } catch (error) {
      await client.query('ROLLBACK').catch(ignore);
      throw error;
    } finally {
      client.release();
    }
  };
  return exactlyOnce(SERVICE, (sql) => pool.query(sql), handler, { logger });
}

exports.handler = SETUP.startsWith('inbox') ? withInbox(newPool()) : withOwnTransaction(SETUP === 'own-client' ? newClient() : newPool());
