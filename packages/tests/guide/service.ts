// A service that knows nothing of the inbox.

import { sql } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/node-postgres';

export const db = drizzle(process.env.DATABASE_URL!);

export const orders = {
  async place({ account, amount }: { account: number; amount: number }) {
    await db.transaction((own) => own.execute(sql`UPDATE account SET balance = balance - ${amount} WHERE id = ${account}`));
    await db.execute(sql`INSERT INTO point VALUES (${account})`);
  },
  async noteAttempt(id: string) {
    await db.execute(sql`INSERT INTO attempt VALUES (${id})`);
  },
};
