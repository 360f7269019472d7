// The test that docs/adopting/typescript.md shows. test_examples.py runs it.

import { createDatabase, deliver, deliverWithFailure, sqsEvent } from 'lambda-inbox/testing';
import { afterAll, expect, test } from 'vitest';

const database = await createDatabase(); // Sets DATABASE_URL, so import the function afterwards.
const { handler, pool } = await import('./app.js');
afterAll(() => pool.end().then(() => database.drop()));

test('a payment that is retried and resent is charged once', async () => {
  await database.query('CREATE TABLE account AS SELECT 7 AS id, 100 AS balance');
  const payment = { id: 'p-1', account: 7, amount: 10 };

  expect(await deliverWithFailure(handler, sqsEvent(payment))).toMatchObject([{ outcome: 'failed' }, { outcome: 'processed' }]);
  expect(await deliver(handler, sqsEvent(payment))).toMatchObject([{ outcome: 'duplicate' }]);
  expect(await database.query('SELECT balance FROM account')).toEqual([{ balance: 90 }]);
});

test('a payment fails without its account', async () => {
  const results = await deliver(handler, sqsEvent({ id: 'p-2', account: 8, amount: 10 }));

  expect(results).toMatchObject([{ outcome: 'failed', reason: expect.stringContaining('no such account') }]);
});
