// Functions of createInbox on a plain pool: options, keys, an adapter, sets, and the functions of a deployment.

import type { KinesisStreamHandler, SQSHandler } from 'aws-lambda';
import { BulkError, createInbox, Permanent } from 'lambda-inbox';
import type { Adapter, Inbox, InboxMessage, InboxOptions, KeyContent } from 'lambda-inbox';
import { databaseConfig } from 'lambda-inbox/connect';
import { migrateHandler, pruneHandler } from 'lambda-inbox/functions';
import { Pool } from 'pg';
import type { PoolClient } from 'pg';

export type Order = { id: string };

export function order(body: { id?: unknown }): Order {
  if (typeof body.id !== 'string') throw new TypeError('an order needs an id');
  return { id: body.id };
}

export function check(message: InboxMessage<Order>): void {
  if (message.body.id === 'fails') throw new Error('not now');
}

export const pool = new Pool(databaseConfig());
const inbox: Inbox<PoolClient, Order> = createInbox('payments', pool, { schema: order, concurrency: 2, failureLog: true, logger: console });
const book = (tx: PoolClient, what: string) => tx.query('INSERT INTO booking VALUES ($1)', [what]);

export const plain = inbox.handler(async (message, tx) => {
  await book(tx, message.body.id);
  check(message);
});
plain satisfies SQSHandler;
plain satisfies KinesisStreamHandler;

const adapter: Adapter<{ client: PoolClient }> = {
  async transaction(work, { timeoutMs }) {
    const client = await pool.connect();
    try {
      await client.query(`BEGIN; SET LOCAL statement_timeout = ${Math.ceil(timeoutMs)}`);
      await work({ client });
      await client.query('COMMIT');
    } catch (error) {
      await client.query('ROLLBACK');
      throw error;
    } finally {
      client.release();
    }
  },
  query: (sql, tx) => (tx?.client ?? pool).query(sql),
};

export const adapted = createInbox('payments', adapter, { schema: order }).handler(async (message, tx) => {
  await book(tx.client, message.body.id);
  check(message);
});

export const bulk = createInbox('payments', pool, { schema: order }).bulkHandler(async (messages, tx) => {
  await book(tx, messages.map((it) => it.body.id).join(' '));
  const named = messages.filter((it) => it.body.id === 'named');
  if (named.length) throw new BulkError(named.map((it) => [it, new Error('no such item')]));
  messages.forEach(check);
});

const texts = createInbox('payments', pool, { json: false, partitionOrder: false });

export const stream = texts.handler(async (message, tx) => {
  if (message.body.includes('poison') && !process.env.IS_FIXED) throw new Permanent('never');
  await book(tx, `${Buffer.from(message.kafkaKey ?? []).toString()} ${message.body}`);
  await texts.publish(tx, 'arn:aws:sqs:eu-central-1:111122223333:invoices.fifo', message.body, { group: 'shop' });
});

const describing = (options: InboxOptions) =>
  createInbox('payments', pool, options).handler(async (message, tx) => {
    const { id, body, text, key, attributes, group, sns, eventBridge } = message;
    const seen = {
      id,
      body,
      text,
      key: [key.source, key.id],
      idempotency_key: message.idempotencyKey,
      ref: attributes.ref,
      group,
      receives: message.receiveCount,
      sent_at: message.sentAt?.getTime(),
      queue: message.record.eventSourceARN,
      has_time: message.context.getRemainingTimeInMillis() > 0,
      sns: sns && [sns.messageId, sns.topicArn],
      event: eventBridge && [eventBridge.id, eventBridge.source, eventBridge.detailType],
    };
    await book(tx, JSON.stringify(seen));
  });

const unwrap = ['sns', 'eventBridge'] as const;
export const by_message = describing({ unwrap, key: { id: 'message', ignoringAttributes: true }, handlesS3TestEvents: true });
export const by_scope = describing({ unwrap, key: { pointer: '/id', scopeAt: '/kind' } });
export const by_attribute = describing({ unwrap, key: { attribute: 'ref', scope: 'refs' } });
export const by_sns = describing({ unwrap, key: { id: 'sns' } });
export const by_event = describing({ unwrap, key: { id: 'eventBridge', replaysRunAgain: true } });
export const by_deduplication = describing({ unwrap, key: { id: 'deduplication', assertedUnique: true } });
export const by_function = describing({ unwrap, key: { scope: 'own', from: (it: KeyContent) => `${it.body.id}+${it.attributes.ref}` } });
export const reporting = describing({ key: '/id', mayDiffer: ['/at'] });
export const skipping = describing({ key: '/id', mismatch: 'skip' });

export const migrate = migrateHandler({ sql: 'CREATE TABLE IF NOT EXISTS booking (what text, place serial)' });
export const prune = pruneHandler({
  consumers: ['payments'],
  retention: '28d',
  sourceRetention: '18d',
  failureRetention: '30d',
  outboxRetention: '7d',
  publishTo: process.env.QUEUE ? [process.env.QUEUE] : undefined,
});
