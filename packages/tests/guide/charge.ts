import { createInbox } from 'lambda-inbox';
import { databaseConfig } from 'lambda-inbox/connect';
import { Pool } from 'pg';
import { z } from 'zod';

const Payment = z.object({ account: z.int(), amount: z.int() });

export const pool = new Pool(databaseConfig());
const inbox = createInbox('payments', pool, { schema: Payment });

export const handler = inbox.handler(async (message, tx) => {
  const { account, amount } = message.body;
  const charged = await tx.query('UPDATE account SET balance = balance - $1 WHERE id = $2', [amount, account]);
  if (charged.rowCount === 0) throw new Error('there is no such account');
});
