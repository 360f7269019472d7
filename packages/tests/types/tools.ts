// The package's other entrances, and the middlewares that people put around it.

import { Logger } from '@aws-lambda-powertools/logger';
import { SNSClient } from '@aws-sdk/client-sns';
import { SQSClient } from '@aws-sdk/client-sqs';
import type { Context, SQSEvent, SQSHandler } from 'aws-lambda';
import { createInbox, exactlyOnce } from 'lambda-inbox';
import { migrate, migrationStatement } from 'lambda-inbox/migrate';
import { batchOf, deliver, lambdaContext, snsEnvelope, sqsEvent } from 'lambda-inbox/testing';
import { Pool } from 'pg';

const pool = new Pool();
const options = { logger: new Logger(), sqs: new SQSClient(), sns: new SNSClient() };
export const withCreateInbox: SQSHandler = createInbox('shop', pool, options).handler(async () => {});
export const withExactlyOnce: SQSHandler = exactlyOnce('shop', (sql) => pool.query(sql), async (_record, claim) => claim.nothing(), options);

export const event: SQSEvent = batchOf(sqsEvent(snsEnvelope({ id: 1 })), sqsEvent('text', { group: 'g' }));
export const context: Context = lambdaContext();

export async function use(): Promise<number> {
  await pool.query(migrationStatement());
  const [result] = await deliver(withCreateInbox, event);
  // @ts-expect-error There is no such outcome.
  if (result?.outcome === 'duplicates') return 0;
  // @ts-expect-error The URL is a text.
  await migrate({ url: '' });
  return (await migrate()).after;
}
