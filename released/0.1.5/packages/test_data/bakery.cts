// Functions with Kysely's option pool, a joined PrismaClient, and after-commit hooks that write through tx.

import { PrismaPg } from '@prisma/adapter-pg';
import { PrismaClient } from '@prisma/client';
import { Kysely, PostgresDialect } from 'kysely';
import { createInbox } from 'lambda-inbox';
import type { InboxMessage } from 'lambda-inbox';
import { databaseConfig } from 'lambda-inbox/connect';
import { migrateHandler, pruneHandler } from 'lambda-inbox/functions';
import type { PruneAnswer } from 'lambda-inbox/functions';
import { DatabaseError, Pool } from 'pg';
import { Sequelize } from 'sequelize';
import type { Transaction } from 'sequelize';
import { DataSource } from 'typeorm';
import type { TransactionCommitEvent } from 'typeorm';

const url = process.env.DATABASE_URL ?? '';
const INSERT = 'INSERT INTO booking VALUES ($1)';
const UNIQUE_VIOLATION = '23505';
const undo = new Error('undo');

function ignoreUndo(error: unknown): void {
  if (error !== undo) throw error;
}

function failIfAsked(message: InboxMessage<unknown>): void {
  if (message.body === 'fails') throw new Error('not now');
}

const kyselyPool = new Pool({ ...databaseConfig(), max: 1 });
const kysely = new Kysely<{ booking: { what: string } }>({ dialect: new PostgresDialect({ pool: kyselyPool }) });

export const kysely_with_pool = createInbox('payments', kysely, { pool: kyselyPool, strict: true }).handler(async (message, tx) => {
  await tx.insertInto('booking').values({ what: message.id }).execute();
  failIfAsked(message);
});

const prisma = new PrismaClient({ adapter: new PrismaPg(new Pool(databaseConfig())) });

export const joined_prisma = createInbox('payments', prisma, { join: true, strict: true }).handler(async (message) => {
  await prisma.$transaction((own) => own.$executeRaw`INSERT INTO booking VALUES ('committed')`);
  const attempt = prisma.$transaction(async (own) => {
    await own.$executeRaw`INSERT INTO booking VALUES ('undone')`;
    throw undo;
  });
  await attempt.catch(ignoreUndo);
  await prisma.$executeRaw`INSERT INTO booking VALUES ('plain')`;
  failIfAsked(message);
});

const servicePool = new Pool(databaseConfig());

export const joined_deferred = createInbox('payments', servicePool, { join: true }).handler(async (message) => {
  const client = await servicePool.connect();
  try {
    await client.query('BEGIN');
    await client.query('INSERT INTO shelf VALUES (1), (1)');
    await client.query('COMMIT').catch(async (error: unknown) => {
      if (!(error instanceof DatabaseError && error.code === UNIQUE_VIOLATION)) throw error;
      await client.query('ROLLBACK');
      await client.query(INSERT, ['violation']);
    });
  } finally {
    client.release();
  }
  failIfAsked(message);
});

export const plain = createInbox('payments', new Pool(databaseConfig())).handler(async (message, tx) => {
  await tx.query("SAVEPOINT first; SAVEPOINT second; INSERT INTO booking VALUES ('undone'); ROLLBACK TO first");
  await tx.query(INSERT, [message.id]);
  failIfAsked(message);
});

const sequelize = new Sequelize(url, { logging: false, pool: { max: 1 } });

export const sequelize_hook = createInbox('payments', sequelize, { strict: true }).handler(async (message, tx) => {
  const write = (transaction: Transaction, what: string) => sequelize.query(INSERT, { bind: [what], transaction });
  tx.afterCommit(async () => {
    await write(tx, 'hook');
  });
  await write(tx, 'handler');
  failIfAsked(message);
});

// The data source is initialized after createInbox.
const dataSource = new DataSource({ type: 'postgres', url, poolSize: 1 });
const typeormHandler = createInbox('payments', dataSource, { strict: true }).handler(async (message, tx) => {
  await tx.query(INSERT, ['handler']);
  failIfAsked(message);
});
const initialized = dataSource.initialize().then(() => {
  dataSource.subscribers.push({ afterTransactionCommit: (event: TransactionCommitEvent) => event.manager.query(INSERT, ['hook']) });
});

export const typeorm_hook = async (...invocation: Parameters<typeof typeormHandler>) => {
  await initialized;
  return typeormHandler(...invocation);
};

export const migrate = migrateHandler();
export const prune = pruneHandler({ consumers: ['payments'], retention: '28d', sourceRetention: '18d' });
export const retentionOf = (answer: PruneAnswer): number | undefined => answer.retention_seconds;
