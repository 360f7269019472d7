// The function with which `fill` commits and parks records of other sources.

import { exactlyOnce, Permanent } from 'lambda-inbox';
import type { Claim, SqsRecord } from 'lambda-inbox';
import { Pool } from 'pg';

const pool = new Pool({ connectionString: process.env.DATABASE_URL });

async function book(record: SqsRecord, claim: Claim): Promise<void> {
  if (record.body.includes('poison')) throw new Permanent('never');
  const client = await pool.connect();
  try {
    await client.query('BEGIN');
    await claim((sql) => client.query(sql));
    await client.query('INSERT INTO booking VALUES ($1)', [record.body]);
    await client.query('COMMIT');
  } catch (error) {
    await client.query('ROLLBACK');
    throw error;
  } finally {
    client.release();
  }
}

export const handler = exactlyOnce('payments', (sql) => pool.query(sql), book);
