import { createInbox } from 'lambda-inbox';
import { databaseConfig } from 'lambda-inbox/connect';
import { Pool } from 'pg';

type Payment = { id: string; account: number; amount: number };

export const pool = new Pool(databaseConfig());
const inbox = createInbox('payments', pool, { key: '/id' });

export const handler = inbox.handler(async (message, tx) => {
  const { account, amount } = message.body as Payment;
  const charged = await tx.query('UPDATE account SET balance = balance - $1 WHERE id = $2', [amount, account]);
  if (charged.rowCount === 0) throw new Error('there is no such account');
});
