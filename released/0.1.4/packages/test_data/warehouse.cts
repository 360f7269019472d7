// Functions with the options join, strict, isolationLevel and tracer, and with inbox.outside.

import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node';
import type { SQSHandler } from 'aws-lambda';
import { knex } from 'knex';
import { createInbox, Permanent } from 'lambda-inbox';
import type { InboxMessage, InboxOptions, JoinedInbox, OtherEvent, Options, RedisOptions, Tracer } from 'lambda-inbox';
import { databaseConfig } from 'lambda-inbox/connect';
import { migrateHandler, pruneHandler } from 'lambda-inbox/functions';
import type { MigrateOptions, PruneAnswer } from 'lambda-inbox/functions';
import { Pool } from 'pg';
import type { PoolClient } from 'pg';
import pgPromise from 'pg-promise';

const INVOICES = 'arn:aws:sqs:eu-central-1:111122223333:invoices.fifo';
const INSERT = 'INSERT INTO booking VALUES ($1)';
const undo = new Error('undo');

function ignoreUndo(error: unknown): void {
  if (error !== undo) throw error;
}

function failIfAsked(message: InboxMessage<unknown>): void {
  if (message.body === 'fails') throw new Error('not now');
}

const book = (db: Pool | PoolClient, what: string) => db.query(INSERT, [what]);

// Each joined service commits one transaction, rolls another back, and writes without a transaction.

const servicePool = new Pool(databaseConfig());
const joined: JoinedInbox<PoolClient> = createInbox('payments', servicePool, { join: true, strict: true });

export const joined_pool = joined.handler(async (message) => {
  const client = await servicePool.connect();
  await client.query('BEGIN');
  await book(client, 'committed');
  await client.query('COMMIT');
  await client.query('BEGIN');
  await book(client, 'undone');
  await client.query('ROLLBACK');
  client.release();
  await book(servicePool, 'plain');
  failIfAsked(message);
});
joined_pool satisfies SQSHandler;

const builder = knex({ client: 'pg', connection: process.env.DATABASE_URL });

export const joined_knex = createInbox('payments', builder, { join: true, strict: true }).handler(async (message) => {
  await builder.transaction((own) => own('booking').insert({ what: 'committed' }));
  const attempt = builder.transaction(async (own) => {
    await own('booking').insert({ what: 'undone' });
    throw undo;
  });
  await attempt.catch(ignoreUndo);
  await builder('booking').insert({ what: 'plain' });
  failIfAsked(message);
});

const promised = pgPromise()(process.env.DATABASE_URL ?? '');

export const joined_pg_promise = createInbox('payments', promised, { join: true, strict: true }).handler(async (message) => {
  await promised.tx((own) => own.none(INSERT, ['committed']));
  const attempt = promised.tx(async (own) => {
    await own.none(INSERT, ['undone']);
    throw undo;
  });
  await attempt.catch(ignoreUndo);
  await promised.none(INSERT, ['plain']);
  failIfAsked(message);
});

export const new_client = createInbox('payments', pgPromise({ noWarnings: true })(process.env.DATABASE_URL ?? '')).handler(async (message, tx) => {
  await tx.none(INSERT, [message.id]);
  failIfAsked(message);
});

export const joined_publish = joined.handler(async (message) => {
  await joined.publish(servicePool, INVOICES, message.id, { group: 'shop' });
  failIfAsked(message);
});

export const joined_outside = joined.handler(async (message) => {
  const result: string = await joined.outside(() => book(servicePool, 'attempt').then(() => 'result'));
  await book(servicePool, result);
  failIfAsked(message);
});

const pool = new Pool(databaseConfig());
const strictInbox = createInbox('payments', pool, { strict: true });

export const strict_outside = strictInbox.handler(async (message, tx) => {
  const result: string = await strictInbox.outside(() => book(pool, 'attempt').then(() => 'result'));
  await book(tx, result);
  failIfAsked(message);
});

async function makeMistake(message: InboxMessage<unknown>, tx: PoolClient): Promise<any> {
  await book(tx, `${message.body}`);
  if (message.body === 'stray write') await book(pool, 'stray');
  if (message.body === 'returned failure') return { statusCode: 500 };
  if (message.body === 'read') await pool.query('SELECT count(*) FROM booking');
}

export const strict = strictInbox.handler(makeMistake);
export const lenient = createInbox('payments', pool).handler(makeMistake);

const isolated = (isolationLevel: NonNullable<InboxOptions['isolationLevel']>) =>
  createInbox('payments', pool, { isolationLevel }).handler(async (_message, tx) => {
    await tx.query("INSERT INTO booking VALUES (current_setting('transaction_isolation'))");
  });

export const serializable = isolated('serializable');
export const repeatable_read = isolated('REPEATABLE READ');
export const read_committed = isolated('read committed');

const exporter = new InMemorySpanExporter();
const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] });
provider.register();
const tracer = provider.getTracer('warehouse');
tracer satisfies Tracer;
({ tracer }) satisfies Options;
({ tracer }) satisfies RedisOptions;

const tracedInbox = createInbox('payments', pool, { tracer, json: false, partitionOrder: false });

export const traced = tracedInbox.handler(async (message, tx) => {
  if (message.body.includes('poison') && !process.env.IS_FIXED) throw new Permanent('never');
  tracer.startSpan('work').end();
  await book(tx, message.body);
  await tracedInbox.publish(tx, INVOICES, message.body, { group: 'shop' });
});
({ lambdaInbox: 'parked', source: 'kafka:orders' }) satisfies OtherEvent;

export async function take_spans() {
  await provider.forceFlush();
  const spans = exporter.getFinishedSpans().map((span) => ({
    name: span.name,
    trace: span.spanContext().traceId,
    id: span.spanContext().spanId,
    parent: span.parentSpanContext?.spanId ?? null,
    links: span.links.map((link) => link.context.spanId),
    attributes: span.attributes,
  }));
  exporter.reset();
  return spans;
}

const migration: MigrateOptions = { sql: 'CREATE TABLE IF NOT EXISTS booking (what text, place serial)', sqlFromEvent: false };
export const migrate = migrateHandler(migration);

export const prune = pruneHandler({ consumers: ['payments'], retention: '28d', sourceRetention: '18d' });
export const consumersOf = (answer: PruneAnswer): string[] | undefined => answer.consumers_with_keys;
