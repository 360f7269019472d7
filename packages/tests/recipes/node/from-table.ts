import { createInbox } from 'lambda-inbox';
import { pay, Payment, pool } from './payments';

const inbox = createInbox('payments', pool, { key: '/id', schema: Payment });

export const handler = inbox.handler(async ({ body }, tx) => {
  const added = await tx.query('INSERT INTO processed_messages (id) VALUES ($1) ON CONFLICT DO NOTHING', [body.id]);
  if (added.rowCount) await pay(body, tx);
});
