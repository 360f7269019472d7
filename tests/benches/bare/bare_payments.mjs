// The function that `init` generates, written by hand with its own inbox table.

import { INSERT, Payment, pool } from './payments_base.mjs';

const CLAIM = "INSERT INTO inbox (consumer, message_id) VALUES ('payments', $1) ON CONFLICT DO NOTHING";

/** @param {{ Records: { messageId: string, body: string }[] }} event */
export async function handler(event) {
  const client = await pool.connect();
  const batchItemFailures = [];
  try {
    for (const record of event.Records) {
      try {
        const { id, account, amount } = Payment.parse(JSON.parse(record.body));
        await client.query('BEGIN');
        const claimed = await client.query(CLAIM, [id]);
        if (claimed.rowCount === 1) await client.query(INSERT, [id, account, amount]);
        await client.query('COMMIT');
      } catch {
        batchItemFailures.push({ itemIdentifier: record.messageId });
        await client.query('ROLLBACK');
      }
    }
  } finally {
    client.release();
  }
  return { batchItemFailures };
}
