// The guide quotes these tests. test_examples.py runs them.

import { readFileSync } from 'node:fs';
import { Logger } from '@aws-lambda-powertools/logger';
import { injectLambdaContext } from '@aws-lambda-powertools/logger/middleware';
import middy from '@middy/core';
import { sql } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/node-postgres';
import { Redis } from 'ioredis';
import makeKnex, { type Knex } from 'knex';
import { type Adapter, createInbox, type Inbox, onceOnRedis, Permanent, RetryAfter } from 'lambda-inbox';
import { createDatabase, deliver, deliverTwice, deliverWithFailure, type LambdaFunction, snsEnvelope, sqsEvent } from 'lambda-inbox/testing';
import { afterAll, beforeEach, expect, test } from 'vitest';
import { z } from 'zod';

const database = await createDatabase();
const { pool } = await import('./app.js');
const ownTransaction = await import('./own-transaction.js');
const db = drizzle(pool);
const INVOICES_QUEUE = 'arn:aws:sqs:us-east-1:123456789012:invoices';

beforeEach(async () => {
  await database.query(readFileSync('schema.sql', 'utf8'));
});
afterAll(async () => {
  await Promise.all([pool.end(), ownTransaction.pool.end()]);
  await database.drop();
});

async function outcomes(handler: LambdaFunction, ...events: object[]) {
  const results = [];
  for (const event of events) results.push(...(await deliver(handler, event)));
  return results.map((result) => result.outcome);
}

const idle = (inbox: Inbox<unknown>) => inbox.handler(() => {});
const balance = async () => (await database.query('SELECT balance FROM account'))[0]?.balance;

test('a payment in its own transaction is charged once, and fails without its account', async () => {
  const { handler } = ownTransaction;
  const payment = sqsEvent({ account: 7, amount: 10 });

  expect(await outcomes(handler, payment, payment, sqsEvent({ account: 8, amount: 10 }))).toEqual(['processed', 'duplicate', 'failed']);
  expect(await balance()).toBe(90);
});

test('the key comes from the body of an SNS message', async () => {
  const inbox = createInbox('orders', db, { unwrap: ['sns'], key: '/order/id' });

  const events = ['o-1', 'o-1', 'o-2'].map((id) => sqsEvent(snsEnvelope({ order: { id } })));
  expect(await outcomes(idle(inbox), ...events)).toEqual(['processed', 'duplicate', 'processed']);
});

test('the scope comes from the body', async () => {
  const inbox = createInbox('orders', db, { key: { pointer: '/order/id', scopeAt: '/type' } });

  const events = ['confirmed', 'confirmed', 'cancelled'].map((type) => sqsEvent({ type, order: { id: 'o-1' } }));
  expect(await outcomes(idle(inbox), ...events)).toEqual(['processed', 'duplicate', 'processed']);
});

test('a function makes the key', async () => {
  const inbox = createInbox('orders', db, {
    json: false,
    key: { scope: 'orders', from: ({ text }) => text?.split(';')[0] },
  });

  const events = ['17;ann', '17;bob', '18;ann'].map((body) => sqsEvent(body));
  expect(await outcomes(idle(inbox), ...events)).toEqual(['processed', 'mismatch', 'processed']);
});

test('a nested transaction that fails leaves the rest', async () => {
  const customer = 0;
  const handler = createInbox('points', db).handler(async (_message, tx) => {
    await tx.execute(sql`UPDATE account SET balance = 90`);
    try {
      await tx.transaction((nested) => nested.execute(sql`INSERT INTO point VALUES (${customer})`));
    } catch {
      console.warn('the sale is saved without points');
    }
  });

  expect(await outcomes(handler, sqsEvent({}))).toEqual(['processed']);
  expect(await balance()).toBe(90);
});

test('a handler asks for a pause', async () => {
  const bankIsClosed = true;
  const handler = createInbox('bank', db).handler(() => {
    if (bankIsClosed) throw new RetryAfter(600, 'the bank is closed');
  });

  expect(await deliver(handler, sqsEvent({}))).toMatchObject([{ outcome: 'failed', reason: expect.stringContaining('the bank is closed') }]);
});

test('any transaction can publish', async () => {
  const inbox = createInbox('shop', db);

  await db.transaction(async (tx) => {
    await tx.execute(sql`UPDATE account SET balance = balance - 10 WHERE id = 7`);
    await inbox.publish(tx, INVOICES_QUEUE, { account: 7, amount: 10 });
  });
  await inbox.send();

  expect(await database.takePublished()).toMatchObject([{ body: { account: 7, amount: 10 } }]);
});

test('an adapter rolls back and commits', async () => {
  const client = makeKnex({ client: 'pg', connection: database.url });
  const adapter: Adapter<Knex.Transaction> = {
    transaction: (work) => client.transaction(work),
    query: (text, tx) => (tx ?? client).raw(text),
  };
  const inbox = createInbox('payments', adapter);

  await deliverWithFailure(inbox.handler((_message, tx) => tx.raw('UPDATE account SET balance = balance - 10')), sqsEvent({}));
  await client.destroy();
  expect(await balance()).toBe(90);
});

test('middleware goes around the function', async () => {
  const saveOrder = () => {};
  const logger = new Logger();
  const inbox = createInbox('orders', db, { logger });
  const handler = middy(inbox.handler(saveOrder)).use(injectLambdaContext(logger));

  expect(await deliverTwice(handler, sqsEvent({}))).toMatchObject([{ outcome: 'processed' }, { outcome: 'duplicate' }]);
});

function kafkaEvent(offset: number, key: string, body?: object) {
  const value = body && btoa(JSON.stringify(body));
  return { eventSource: 'aws:kafka', records: { 'products-0': [{ topic: 'products', partition: 0, offset, timestamp: 1, key: btoa(key), value }] } };
}

test('a table follows a topic', async () => {
  const inbox = createInbox('products', pool, { schema: z.object({ name: z.string() }).nullable() });

  const handler = inbox.handler(async ({ body, kafkaKey }, tx) => {
    if (kafkaKey?.length !== 8) throw new Permanent('the key is no 64-bit number');
    const id = Buffer.from(kafkaKey).readBigInt64BE();
    await tx.query('DELETE FROM product WHERE id = $1', [id]);
    if (body !== null) await tx.query('INSERT INTO product VALUES ($1, $2)', [id, body.name]);
  });

  const [one, two] = ['\x01'.padStart(8, '\0'), '\x02'.padStart(8, '\0')];
  const events = [kafkaEvent(0, one, { name: 'tea' }), kafkaEvent(1, two, { name: 'jam' }), kafkaEvent(2, one), kafkaEvent(3, 'short')];
  expect(await outcomes(handler, ...events)).toEqual(['processed', 'processed', 'processed', 'poison']);
  expect(await database.query('TABLE product')).toEqual([{ id: '2', name: 'jam' }]);
});

test('a webhook is called once on Redis', async () => {
  const sent: string[] = [];
  const callWebhook = async (text: string, _idempotencyKey: string) => sent.push(text);

  const redis = new Redis(process.env.REDIS_URL!);
  const handler = onceOnRedis('webhooks', redis, async (record, idempotencyKey) => {
    await callWebhook(record.body, idempotencyKey);
  });

  await deliverTwice(handler, sqsEvent('hello'));
  redis.disconnect();
  expect(sent).toEqual(['hello']);
});

test('a service joins, and its note does not', async ({ onTestFinished }) => {
  const { db, orders } = await import('./service.js');
  onTestFinished(() => db.$client.end());
  const Order = z.object({ account: z.int(), amount: z.int() });
  const inbox = createInbox('orders', db, { join: true, schema: Order });
  const handler = inbox.handler((message) => orders.place(message.body));
  const noting = inbox.handler(async (message) => {
    await inbox.outside(() => orders.noteAttempt(message.id));
  });

  for (const it of [handler, noting]) await deliverWithFailure(it, sqsEvent({ account: 7, amount: 10 }));
  expect(await balance()).toBe(90);
  expect(await database.query('SELECT id FROM attempt')).toHaveLength(2);
});
