// Functions in TypeScript for release 0.2: one for any source on Postgres, and one on Redis.

import { appendFileSync } from 'node:fs';
import type { Context, DynamoDBStreamEvent, KinesisStreamHandler, MSKEvent, SQSHandler, SQSRecord } from 'aws-lambda';
import { Redis } from 'ioredis';
import { exactlyOnce, onceOnRedis, Permanent } from 'lambda-inbox';
import type { Claim, OtherEvent, RedisClient, RedisOptions, SqsRecord } from 'lambda-inbox';
import { Pool } from 'pg';

const { ATTRIBUTE, CONSUMER = 'shop', DATABASE_URL, IS_MENDED, LAMBDA_INBOX_REDIS_URL = 'redis://127.0.0.1:1', RETENTION } = process.env;
const pool = new Pool({ connectionString: DATABASE_URL });

async function book(record: SqsRecord, claim: Claim): Promise<void> {
  if (record.body.includes('poison') && !IS_MENDED) throw new Permanent('never');
  const bytes: Uint8Array | null | undefined = record.bytes;
  const seen = {
    id: record.messageId,
    system: record.eventSource,
    group: record.attributes.MessageGroupId ?? null,
    ref: record.messageAttributes.ref?.stringValue ?? null,
    body: record.body,
    bytes: bytes ? Buffer.from(bytes).toString('hex') : null,
  };
  const client = await pool.connect();
  try {
    await client.query('BEGIN');
    await claim((sql) => client.query(sql));
    await client.query('INSERT INTO booking VALUES ($1)', [JSON.stringify(seen)]);
    if (record.body === 'fails' && !IS_MENDED) throw new Error('not now');
    await client.query('COMMIT');
  } catch (error) {
    await client.query('ROLLBACK');
    throw error;
  } finally {
    client.release();
  }
}

export const handler = exactlyOnce(CONSUMER, (sql) => pool.query(sql), book, { attribute: ATTRIBUTE });
handler satisfies SQSHandler;
handler satisfies KinesisStreamHandler;
export const onTable = (event: DynamoDBStreamEvent, context: Context) => handler(event, context);
export const onTopic = (event: MSKEvent, context: Context) => handler(event, context);
export const onAny = (event: OtherEvent, context: Context) => handler(event, context);
export const wake = (context: Context) => handler({ lambdaInbox: 'parked' }, context);

async function send(record: SQSRecord, idempotencyKey: string): Promise<void> {
  if (record.body === 'fails') throw new Error('not now');
  appendFileSync('sent', `${idempotencyKey}\n`);
}

const client: RedisClient = new Redis(LAMBDA_INBOX_REDIS_URL, { lazyConnect: true });
const options: RedisOptions = { attribute: ATTRIBUTE, concurrency: 2, retention: RETENTION };
export const mail = onceOnRedis<SQSRecord>('mail', client, send, options);
mail satisfies SQSHandler;
