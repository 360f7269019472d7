// No query names a tenant, so only the policy keeps the tenants apart.

import { PrismaPg } from '@prisma/adapter-pg';
import { PrismaClient } from '@prisma/client';
import { createInbox } from 'lambda-inbox';
import { databaseConfig } from 'lambda-inbox/connect';
import { Pool } from 'pg';
import { z } from 'zod';

const Bonus = z.object({ tenant: z.string(), amount: z.number() });

const pool = new Pool(databaseConfig());
const prisma = new PrismaClient({ adapter: new PrismaPg(pool) });

export const handler = createInbox('bonus', prisma, { schema: Bonus }).handler(async ({ body }, tx) => {
  await tx.$executeRaw`SELECT set_config('app.tenant', ${body.tenant}, true)`;
  await tx.account.updateMany({ data: { balance: { increment: body.amount } } });
});

const forTenant = (tenant: string) =>
  prisma.$extends({
    query: {
      $allModels: {
        async $allOperations({ args, query }) {
          const setTenant = prisma.$executeRaw`SELECT set_config('app.tenant', ${tenant}, true)`;
          return (await prisma.$transaction([setTenant, query(args)]))[1];
        },
      },
    },
  });

export const joined = createInbox('bonus', prisma, { join: true, schema: Bonus }).handler(async ({ body }) => {
  await forTenant(body.tenant).account.updateMany({ data: { balance: { increment: body.amount } } });
});

/** It forgets the tenant, so it must change no row. */
export const nameless = createInbox('bonus', pool).handler((_, tx) => tx.query('UPDATE account SET balance = -1'));

/** The extension takes the write out of `tx`. */
export const unjoined = createInbox('bonus', forTenant('ann')).handler(async (_, tx) => {
  await tx.account.updateMany({ data: { balance: -1 } });
});
