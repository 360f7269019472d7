// The function for one database. A payment with `to` is a transfer, and one without is a credit.

import { SQSClient } from '@aws-sdk/client-sqs';
import { createInbox } from 'lambda-inbox';
import { Pool } from 'pg';
import { z } from 'zod';

const Payment = z.object({ id: z.string(), tenant: z.string(), amount: z.int().positive(), to: z.string().optional() });
const sqs = new SQSClient();

export function functionFor(url: string) {
  // The server's certificate is verified, unless the URL has another sslmode.
  const pool = new Pool({ connectionString: url, ssl: true, idleTimeoutMillis: 300_000, allowExitOnIdle: true });
  const inbox = createInbox('bank', pool, { key: { pointer: '/id', scopeAt: '/tenant' }, schema: Payment, sqs });

  return inbox.handler(async ({ body: { id, tenant, amount, to } }, tx) => {
    const updated = await tx.query('UPDATE tenant_account SET balance = balance + $1 WHERE tenant = $2', [to ? -amount : amount, tenant]);
    if (!updated.rowCount) throw new Error('this database does not have the tenant');
    if (to) await inbox.publish(tx, process.env.PAYMENTS_QUEUE!, { id: `${tenant}/${id}`, tenant: to, amount });
  });
}
