import { createInbox } from 'lambda-inbox';
import { databaseConfig } from 'lambda-inbox/connect';
import pLimit from 'p-limit';
import { Pool } from 'pg';
import { z } from 'zod';
import { post } from './provider';

const Notice = z.object({ id: z.string(), text: z.string(), user_ids: z.string().array() });
const inbox = createInbox('notices', new Pool(databaseConfig()), { schema: Notice });

export const handler = inbox.handler(async ({ body: notice }, tx) => {
  const limit = pLimit(4);
  const calls = [...new Set(notice.user_ids)].map((userId) => {
    const reference = `${notice.id}/${userId}`;
    const request = JSON.stringify({ reference, to: userId, text: notice.text });
    const call = async () => {
      await post('/notices', request);
    };
    return limit(() => inbox.once('notice', reference, call));
  });
  for (const result of await Promise.allSettled(calls)) {
    if (result.status === 'rejected') throw result.reason;
  }
  await tx.query('INSERT INTO sent_notice VALUES ($1) ON CONFLICT DO NOTHING', [notice.id]);
});
