// The benchmark's consumers with node-postgres.
import { createInbox, exactlyOnce } from 'lambda-inbox';
import pg from 'pg';
import { accountOf, serve } from './peer.mjs';

/** @import { Consumer } from './peer.mjs' */

const CLAIM = { name: 'claim', text: "INSERT INTO inbox (consumer, message_id) VALUES ('bench', $1) ON CONFLICT DO NOTHING" };
const CREDIT = { name: 'credit', text: 'UPDATE account SET balance = balance + 1 WHERE id = $1' };
const CREDIT_ALL = {
  name: 'credit_all',
  text: `UPDATE account SET balance = balance + credit.amount
         FROM (SELECT id, count(*) AS amount FROM unnest($1::bigint[]) AS id GROUP BY id) AS credit
         WHERE account.id = credit.id`,
};

const concurrency = Number(process.env.CONCURRENCY);
// The package asks for one connection more than it runs messages. Connections stay open while the other variants run.
const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL, max: concurrency + 1, idleTimeoutMillis: 0 });

/** @returns {Promise<Consumer>} */
async function byHand() {
  const client = await pool.connect();
  return async (event) => {
    for (const record of event.Records) {
      await client.query('BEGIN');
      const claimed = await client.query({ ...CLAIM, values: [record.messageId] });
      if (claimed.rowCount === 1) await client.query({ ...CREDIT, values: [accountOf(JSON.parse(record.body))] });
      await client.query('COMMIT');
    }
    return { batchItemFailures: [] };
  };
}

/** @returns {Consumer} */
function withCreateInbox() {
  return createInbox('bench', pool, { concurrency }).handler(async (message, tx) => {
    await tx.query({ ...CREDIT, values: [accountOf(message.body)] });
  });
}

/** @returns {Consumer} */
function joinedStatement() {
  return createInbox('bench', pool, { join: true }).handler(async (message) => {
    await pool.query({ ...CREDIT, values: [accountOf(message.body)] });
  });
}

/** @returns {Consumer} */
function joinedTransaction() {
  return createInbox('bench', pool, { join: true }).handler(async (message) => {
    const client = await pool.connect();
    try {
      await client.query('BEGIN');
      await client.query({ ...CREDIT, values: [accountOf(message.body)] });
      await client.query('COMMIT');
    } catch (error) {
      await client.query('ROLLBACK');
      throw error;
    } finally {
      client.release();
    }
  });
}

/** @returns {Consumer} */
function withExactlyOnce() {
  return exactlyOnce('bench', (sql) => pool.query(sql), async (record, claim) => {
    const client = await pool.connect();
    try {
      await client.query('BEGIN');
      await claim((sql) => client.query(sql));
      await client.query({ ...CREDIT, values: [accountOf(JSON.parse(record.body))] });
      await client.query('COMMIT');
    } catch (error) {
      await client.query('ROLLBACK');
      throw error;
    } finally {
      client.release();
    }
  }, { concurrency });
}

/** @returns {Consumer} */
function bulk() {
  return createInbox('bench', pool).bulkHandler(async (messages, tx) => {
    await tx.query({ ...CREDIT_ALL, values: [messages.map((message) => accountOf(message.body))] });
  });
}

/** @type {Record<string, () => Consumer | Promise<Consumer>>} */
const CONSUMERS = {
  by_hand: byHand,
  create_inbox: withCreateInbox,
  joined_statement: joinedStatement,
  joined_transaction: joinedTransaction,
  exactly_once: withExactlyOnce,
  bulk,
};

await serve(await CONSUMERS[process.argv[2]]());
