// createInbox: `tx` has the type of each client's own transaction, and `message.body` that of the schema.

import { PrismaPg } from '@prisma/adapter-pg';
import { PrismaClient } from '@prisma/client';
import type { KinesisStreamHandler, SQSHandler } from 'aws-lambda';
import { drizzle } from 'drizzle-orm/node-postgres';
import { integer, pgTable } from 'drizzle-orm/pg-core';
import { drizzle as drizzleOnPostgresJs } from 'drizzle-orm/postgres-js';
import { knex } from 'knex';
import { Kysely, PostgresDialect } from 'kysely';
import { BulkError, createInbox, Permanent, RetryAfter } from 'lambda-inbox';
import { Pool } from 'pg';
import pgPromise from 'pg-promise';
import postgres from 'postgres';
import { Sequelize } from 'sequelize';
import { DataSource } from 'typeorm';
import { z } from 'zod';

const pool = new Pool();
const schema = z.object({ id: z.number(), balance: z.string().transform(Number) });
const account = pgTable('account', { id: integer().notNull(), balance: integer().notNull() });
const QUEUE = 'arn:aws:sqs:us-east-1:123456789012:next';

const inbox = createInbox('shop', pool, { schema, unwrap: ['sns'], key: '/id' });
const consume = inbox.handler(async (message, tx) => {
  const balance: number = message.body.balance;
  const { rowCount } = await tx.query('UPDATE account SET balance = $1', [balance]);
  if (!rowCount) throw message.receiveCount > 3 ? new Permanent('no account') : new RetryAfter(30, 'no account yet');
  await inbox.publish(tx, QUEUE, message.body, { group: message.group });
  (await inbox.once('charge', message.body, async () => 'charge-1')) satisfies string;
  // @ts-expect-error The schema has no such field.
  message.body.amount;
  // @ts-expect-error node-postgres has no such method.
  tx.execute('SELECT');
  // @ts-expect-error The transaction comes first.
  await inbox.publish(QUEUE, message.body);
});
export const forSqs: SQSHandler = consume;
export const forKinesis: KinesisStreamHandler = consume;

export const inBulk: SQSHandler = inbox.bulkHandler(async (messages, tx) => {
  for (const message of messages) await inbox.publish(tx, QUEUE, message.body.balance, { causedBy: message });
  // @ts-expect-error It is a list.
  messages.body;
  // @ts-expect-error Each message needs its error.
  new BulkError(messages);
  throw new BulkError(messages.map((message) => [message, new Permanent('no account')]));
});

createInbox('shop', pool, { json: false }).handler(async ({ body }) => body.toUpperCase());
// @ts-expect-error Without a schema, nothing is known of the body.
createInbox('shop', pool).handler(async ({ body }) => body.id);
// @ts-expect-error An option that does not exist.
createInbox('shop', pool, { keys: '/id' });
// @ts-expect-error An envelope that does not exist.
createInbox('shop', pool, { unwrap: ['sqs'] });
// @ts-expect-error A URL is no client.
createInbox('shop', 'postgres://localhost/shop');

export const withEachClient: SQSHandler[] = [
  createInbox('shop', postgres(), { schema }).handler(async ({ body }, tx) => {
    await tx.savepoint((nested) => nested`UPDATE account SET balance = ${body.balance}`);
    // @ts-expect-error Only the pool can end.
    await tx.end();
  }),
  createInbox('shop', drizzle(pool, { schema: { account } }), { schema }).handler(async ({ body }, tx) => {
    await tx.insert(account).values(body);
    (await tx.query.account.findFirst())?.balance.toFixed();
    // @ts-expect-error The table needs a number.
    await tx.insert(account).values({ ...body, id: 'one' });
  }),
  createInbox('shop', drizzleOnPostgresJs(''), { schema }).handler(async ({ body }, tx) => {
    await tx.insert(account).values(body);
    // @ts-expect-error Only the database has a client.
    tx.$client;
  }),
  createInbox('shop', new PrismaClient({ adapter: new PrismaPg({}) }), { schema }).handler(async ({ body }, tx) => {
    await tx.account.create({ data: body });
    // @ts-expect-error There is no such model.
    await tx.order.create({ data: body });
    // @ts-expect-error A transaction cannot disconnect.
    await tx.$disconnect();
  }),
  createInbox('shop', new Kysely<{ account: { id: number; balance: number } }>({ dialect: new PostgresDialect({ pool }) }), { schema, pool }).handler(
    async ({ body }, tx) => {
      await tx.insertInto('account').values(body).execute();
      // @ts-expect-error There is no such table.
      tx.insertInto('order');
    },
  ),
  createInbox('shop', knex({ client: 'pg' }), { schema }).handler(async ({ body }, tx) => {
    await tx('account').insert(body);
    tx.isCompleted();
    // @ts-expect-error Knex has no such method.
    tx.insertInto('account');
  }),
  createInbox('shop', pgPromise()(''), { schema, isolationLevel: 'serializable' }).handler(async ({ body }, tx) => {
    await tx.none('INSERT INTO account VALUES (${id})', body);
    // @ts-expect-error pg-promise has no such method.
    tx.insertInto('account');
  }),
  // @ts-expect-error Postgres has no such level.
  createInbox('shop', new Pool(), { isolationLevel: 'snapshot' }).handler(() => {}),
  createInbox('shop', new DataSource({ type: 'postgres' }), { schema }).handler(async ({ body }, tx) => {
    await tx.insert('account', body);
    // @ts-expect-error Only the data source has this method.
    await tx.initialize();
  }),
  ((sequelize) =>
    createInbox('shop', sequelize, { schema }).handler(async ({ body }, transaction) => {
      await sequelize.query('UPDATE account SET balance = :balance', { replacements: body, transaction });
      // @ts-expect-error Sequelize's transaction runs no query itself.
      transaction.query('SELECT');
    }))(new Sequelize('')),
];
