// Tests the handler of docs/guide/scaling.md#bulk-handlers. test_bulk.py runs it.

import { batchOf, createDatabase, deliverWithFailure, sqsEvent } from 'lambda-inbox/testing';
import { afterAll, expect, test } from 'vitest';

const database = await createDatabase();
const { handler, pool } = await import('./sales.js');

afterAll(() => pool.end().then(database.drop));

test('a free sale fails alone', async () => {
  await database.query('CREATE TABLE sale (item bigint)');
  const batch = batchOf(...[1, 0, 2].map((quantity) => sqsEvent({ item: 7, quantity })));
  const results = await deliverWithFailure(handler, batch);
  expect(results.map((it) => it.outcome)).toEqual(['failed', 'poison', 'failed', 'processed', 'poison', 'processed']);
  expect(await database.query('SELECT item FROM sale')).toHaveLength(2);
});
