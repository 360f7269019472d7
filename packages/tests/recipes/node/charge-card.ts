// Charges each order's card once, although the card service has no idempotency keys.

import { createInbox, NotDone } from 'lambda-inbox';
import * as cards from './cards';
import { pool } from './payments';

const inbox = createInbox('payments', pool, { schema: cards.Order, strict: true });

export const handler = inbox.handler(async ({ body: order }, tx) => {
  const check = async () => {
    const found = await cards.find(order.id);
    if (!found) throw new NotDone('no charge found');
    return found;
  };
  const chargeId = await inbox.once('charge', order.id, () => cards.charge(order), { check });
  await tx.query('INSERT INTO charge VALUES ($1, $2) ON CONFLICT DO NOTHING', [order.id, chargeId]);
});
