import { createInbox } from 'lambda-inbox';
import { databaseConfig } from 'lambda-inbox/connect';
import { Pool } from 'pg';
import * as z from 'zod';

const Payment = z.object({ id: z.string(), account: z.string(), amount: z.int().positive() });

export const pool = new Pool(databaseConfig());

// Messages with the same `id` are one payment. The name is stored with each key, so never change it.
// The deployment repeats the name, so that `prune` finds these keys.
const inbox = createInbox('payments', pool, { key: '/id', schema: Payment });

// What you write through `tx` commits exactly once. If you throw, it is rolled back and the message is retried.
export const handler = inbox.handler(async (message, tx) => {
  const { id, account, amount } = message.body;
  await tx.query('INSERT INTO payment (id, account, amount) VALUES ($1, $2, $3)', [id, account, amount]);
});
