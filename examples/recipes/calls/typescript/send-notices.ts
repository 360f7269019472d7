import { createInbox } from 'lambda-inbox';
import { databaseConfig } from 'lambda-inbox/connect';
import pLimit from 'p-limit';
import { Pool } from 'pg';
import { z } from 'zod';
import { post } from './provider';

const Notice = z.object({ id: z.string(), text: z.string(), user_ids: z.string().array() });
const inbox = createInbox('notices', new Pool(databaseConfig()), { schema: Notice, key: '/id' });

export const handler = inbox.handler(async ({ body: notice }, tx) => {
  const limit = pLimit(4);
  const calls = [...new Set(notice.user_ids)].map((userId) => {
    const reference = `${notice.id}/${userId}`;
    const request = { reference, to: userId, text: notice.text };
    return limit(() => inbox.once('notice', request, () => post('/notices', request), { id: reference, independent: true, result: false }));
  });
  for (const result of await Promise.allSettled(calls)) {
    if (result.status === 'rejected') throw result.reason;
  }
  await tx.query('INSERT INTO sent_notice VALUES ($1)', [notice.id]);
});
