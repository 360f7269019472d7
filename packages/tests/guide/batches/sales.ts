import { BulkError, createInbox, Permanent } from 'lambda-inbox';
import { databaseConfig } from 'lambda-inbox/connect';
import { Pool } from 'pg';
import { z } from 'zod';

const Sale = z.object({ item: z.int(), quantity: z.int() });

export const pool = new Pool(databaseConfig());
const inbox = createInbox('sales', pool, { schema: Sale });

export const handler = inbox.bulkHandler(async (sales, tx) => {
  const free = sales.filter((sale) => sale.body.quantity <= 0);
  if (free.length) throw new BulkError(free.map((sale) => [sale, new Permanent('nothing was sold')]));
  const items = sales.map((sale) => sale.body.item);
  await tx.query('INSERT INTO sale (item) SELECT unnest($1::bigint[])', [items]);
});
