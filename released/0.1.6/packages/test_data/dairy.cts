// Functions that retry poison sooner, throw Permanent with exactlyOnce, catch lock errors with join, and listen to their pool.

import { SQSClient } from '@aws-sdk/client-sqs';
import { Permanent, createInbox, exactlyOnce } from 'lambda-inbox';
import type { InboxMessage } from 'lambda-inbox';
import { databaseConfig } from 'lambda-inbox/connect';
import { migrateHandler } from 'lambda-inbox/functions';
import { DatabaseError, Pool } from 'pg';

const INSERT = 'INSERT INTO booking VALUES ($1)';
const LOCK_NOT_AVAILABLE = '55P03';
const pool = new Pool(databaseConfig());
const sqs = new SQSClient();

async function refuse(message: InboxMessage<unknown>): Promise<void> {
  throw message.body === 'poison' ? new Permanent('never') : new Error('not now');
}

export const with_option = createInbox('payments', pool, { sqs, poisonRetrySeconds: 1 }).handler(refuse);
export const without_option = createInbox('payments', pool, { sqs }).handler(refuse);

export const own_transaction = exactlyOnce('payments', (sql) => pool.query(sql), async () => {
  throw new Permanent('never');
});

const servicePool = new Pool(databaseConfig());

/** The body has the statements of an optional step. */
export const joined = createInbox('payments', servicePool, { join: true }).handler(async (message) => {
  const client = await servicePool.connect();
  try {
    await client.query('BEGIN');
    for (const statement of message.body as string[]) await client.query(statement);
    await client.query('COMMIT');
  } catch (error) {
    if (!(error instanceof DatabaseError && error.code === LOCK_NOT_AVAILABLE)) throw error;
    await client.query('ROLLBACK');
    await client.query(INSERT, [message.id]);
  } finally {
    client.release();
  }
});

const tenantPool = new Pool({ ...databaseConfig(), max: 1 });
tenantPool.on('acquire', (client) => void client.query("SET dairy.tenant = 'nobody'"));

export const with_listener = createInbox('payments', tenantPool).handler(async (_, tx) => {
  await tx.query("INSERT INTO booking VALUES (current_setting('dairy.tenant'))");
  await tx.query("SET dairy.tenant = 'north'");
});

export const migrate = migrateHandler();
