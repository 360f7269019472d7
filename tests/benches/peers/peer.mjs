// The hand-written loop with node-postgres. Reads one SQS event a line, and answers each with the seconds that it took.
import { createInterface } from 'node:readline';
import pg from 'pg';

const CLAIM = { name: 'claim', text: "INSERT INTO inbox (consumer, message_id) VALUES ('bench', $1) ON CONFLICT DO NOTHING" };
const CREDIT = { name: 'credit', text: 'UPDATE account SET balance = balance + 1 WHERE id = $1' };

const client = new pg.Client({ connectionString: process.env.DATABASE_URL });
await client.connect();
for await (const line of createInterface({ input: process.stdin })) {
  const began = performance.now();
  for (const record of JSON.parse(line).Records) {
    await client.query('BEGIN');
    const claimed = await client.query({ ...CLAIM, values: [record.messageId] });
    if (claimed.rowCount === 1) await client.query({ ...CREDIT, values: [JSON.parse(record.body).account] });
    await client.query('COMMIT');
  }
  console.log((performance.now() - began) / 1000);
}
await client.end();
