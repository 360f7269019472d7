import { readFileSync } from 'node:fs';
import { createDatabase, deliverTwice, deliverWithFailure, sqsEvent } from 'lambda-inbox/testing';
import { afterAll, expect, test } from 'vitest';

const database = await createDatabase();
const schema = readFileSync('schema.sql', 'utf8');
await database.query(schema);
// The handler reads DATABASE_URL when it is imported, and createDatabase has just changed that.
const { handler, pool } = await import('./handler');

afterAll(async () => {
  await pool.end();
  await database.drop();
});

const payment = (id: string) => sqsEvent({ id, account: 'ann', amount: 30 });
const bookings = (id: string) => database.query(`SELECT account, amount::int FROM payment WHERE id = '${id}'`);

test('schema.sql can run again, as it does in a later deployment', async () => {
  await database.query(schema);
});

test('a payment that arrives twice is booked once', async () => {
  const results = await deliverTwice(handler, payment('p-1'));

  expect(results).toMatchObject([{ outcome: 'processed' }, { outcome: 'duplicate' }]);
  expect(await bookings('p-1')).toEqual([{ account: 'ann', amount: 30 }]);
});

// This test fails if the handler writes outside of its transaction.
test('a payment that fails before its commit is booked once', async () => {
  const results = await deliverWithFailure(handler, payment('p-2'));

  expect(results).toMatchObject([{ outcome: 'failed' }, { outcome: 'processed' }]);
  expect(await bookings('p-2')).toHaveLength(1);
});
