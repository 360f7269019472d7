import { createInbox, NotDone } from 'lambda-inbox';
import { databaseConfig } from 'lambda-inbox/connect';
import { Pool } from 'pg';
import { z } from 'zod';
import { post, search } from './provider';

const Payment = z.object({ attempt_id: z.string(), order_id: z.string(), card: z.string(), amount: z.int() });
const Charge = z.object({ id: z.string(), reference: z.string(), status: z.string() });
const inbox = createInbox('payments', new Pool(databaseConfig()), { schema: Payment, key: '/attempt_id' });

export const handler = inbox.handler(async ({ body: payment }, tx) => {
  const request = { reference: payment.attempt_id, card: payment.card, amount: payment.amount };
  const call = async () => Charge.parse(await post('/charges', request, [402]));
  const check = async () => {
    const charges = Charge.array().parse(await search('/charges', request.reference));
    const found = charges.find((charge) => charge.reference === request.reference);
    if (!found) throw new NotDone('no charge found');
    return found;
  };
  const charge = await inbox.once('charge', request, call, { check });
  await tx.query('INSERT INTO charge VALUES ($1, $2, $3, $4)', [payment.attempt_id, payment.order_id, charge.id, charge.status]);
});
