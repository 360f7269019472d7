// The function that the recipes switch to, or poll for. It is there once for each kind of key.

import { createInbox, type KeyOption } from 'lambda-inbox';
import { databaseConfig } from 'lambda-inbox/connect';
import { type ClientBase, Pool } from 'pg';
import { z } from 'zod';

export const Payment = z.object({ id: z.string(), account: z.number() });
export type Payment = z.infer<typeof Payment>;
export const pool = new Pool(databaseConfig());

export async function pay(payment: Payment, tx: Pick<ClientBase, 'query'>) {
  await tx.query('INSERT INTO payment (id, account) VALUES ($1, $2)', [payment.id, payment.account]);
}

const keyedBy = (key: KeyOption) => createInbox('payments', pool, { key, schema: Payment }).handler(({ body }, tx) => pay(body, tx));

export const handler = keyedBy('/id');
export const message = keyedBy({ id: 'message' });
export const attribute = keyedBy({ attribute: 'event' });
export const deduplication = keyedBy({ id: 'deduplication' });
