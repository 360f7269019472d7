// A user's test with `lambda-inbox/testing` and `lambda-inbox/migrate`. DATABASE_URL names an empty database.

import assert from 'node:assert/strict';
import type { Context, SQSEvent } from 'aws-lambda';
import { migrate, migrationScript, migrationStatement } from 'lambda-inbox/migrate';
import { batchOf, eventBridgeEnvelope, kinesisEvent, lambdaContext, snsEnvelope, sqsEvent } from 'lambda-inbox/testing';
import { createDatabase, deliver, deliverTwice, deliverWithFailure } from 'lambda-inbox/testing';
import type { Result } from 'lambda-inbox/testing';

const ARN = 'arn:aws:sqs:eu-central-1:111122223333:invoices.fifo';
const TOPIC = 'arn:aws:sns:eu-central-1:111122223333:orders';
const time = { timeoutMs: 120_000 };
const outcomes = (results: Result[]) => results.map((it) => it.outcome);

export async function trial(): Promise<void> {
  const server = process.env.DATABASE_URL;
  const { before, after } = await migrate();
  assert.ok(before === 0 && after >= 18);

  const database = await createDatabase(server);
  assert.equal(process.env.DATABASE_URL, database.url);
  for (const sql of [migrationScript(), migrationStatement()]) {
    await database.query('DROP SCHEMA lambda_inbox CASCADE');
    await database.query(sql);
    assert.equal((await migrate(database.url)).before, after);
  }
  await database.query('CREATE TABLE booking (what text)');
  const market = await import('./market.cjs');

  const batch: SQSEvent = batchOf(sqsEvent({ id: 'fails' }, { id: 'm-1' }), sqsEvent('no JSON', { id: 'm-2' }));
  const failed = await deliver(market.plain, batch, time);
  assert.deepEqual(failed.map((it) => `${it.id} ${it.outcome}`).sort(), ['m-1 failed', 'm-2 poison']);
  assert.ok(failed.every((it) => it.isRetried && it.reason));

  const event = eventBridgeEnvelope({ id: 'tea' }, { id: 'e-1', source: 'shop', detailType: 'Placed' });
  const body = snsEnvelope(event, { id: 'n-1', attributes: { ref: 'r-1' }, topic: TOPIC });
  const wrapped = sqsEvent(body, { attributes: { other: 'o' }, group: 'g', deduplicationId: 'd-1', queue: ARN });
  assert.deepEqual(outcomes(await deliverTwice(market.by_deduplication, wrapped, time)), ['processed', 'duplicate']);
  const [seen] = (await database.query('SELECT what FROM booking')).map((it) => JSON.parse(it.what));
  assert.deepEqual([seen.event, seen.sns, seen.ref, seen.group, seen.queue], [['e-1', 'shop', 'Placed'], ['n-1', TOPIC], 'r-1', 'g', ARN]);

  assert.deepEqual(outcomes(await deliverWithFailure(market.stream, sqsEvent({ id: 'tea' }), time)), ['failed', 'processed']);
  const published = (await database.takePublished()).map((it) => [it.destination, it.body, it.group, typeof it.attributes]);
  assert.deepEqual(published, [[ARN, { id: 'tea' }, 'shop', 'object']]);
  assert.deepEqual(await database.takePublished(), []);

  assert.deepEqual(outcomes(await deliver(market.stream, kinesisEvent('poison', { partitionKey: 'k' }), time)), ['parked']);
  lambdaContext() satisfies Context;

  // A connection that is still closing hears of the end of its database.
  market.pool.on('error', () => {});
  await market.pool.end();
  await database.drop();
  assert.equal(process.env.DATABASE_URL, server);
}
