// A consumer in TypeScript for release 0.1. It takes one event from standard input and prints the answer.

import { readFileSync } from 'node:fs';
import type { SQSHandler, SQSRecord } from 'aws-lambda';
import { exactlyOnce, type Claim, type Options, type Run, type SqsRecord } from 'lambda-inbox';
import { Pool } from 'pg';

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
const query: Run = (sql) => pool.query(sql);

async function book(record: SqsRecord, claim: Claim): Promise<void> {
  if (record.body === 'nothing') return claim.nothing();
  if (record.body === 'no claim') return;
  const client = await pool.connect();
  try {
    await client.query('BEGIN');
    await claim((sql) => client.query(sql));
    await client.query('INSERT INTO booking VALUES ($1)', [record.body]);
    if (record.body === 'fail') throw new Error('not now');
    await client.query('COMMIT');
  } catch (error) {
    await client.query('ROLLBACK');
    throw error;
  } finally {
    client.release();
  }
}

const options: Options = { attribute: process.env.ATTRIBUTE, concurrency: 2 };
const handler = options.attribute ? exactlyOnce('shop', query, book, options) : exactlyOnce<SQSRecord>('shop', query, book);
handler satisfies SQSHandler;

async function main(): Promise<void> {
  // ES modules find the name too.
  if (typeof (await import('lambda-inbox')).exactlyOnce !== 'function') throw new Error('exactlyOnce cannot be imported');
  const answer = await handler(JSON.parse(readFileSync(0, 'utf8')), { getRemainingTimeInMillis: () => 60_000 });
  console.log(JSON.stringify(answer satisfies { batchItemFailures: { itemIdentifier: string }[] }));
  await pool.end();
}

void main();
