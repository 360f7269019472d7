'use strict';

// The helper for users' tests. test_testing.py runs this file.

const assert = require('node:assert/strict');
const { mock, test } = require('node:test');
const { SQSClient } = require('@aws-sdk/client-sqs');
const { createInbox } = require('lambda-inbox');
const testing = require('lambda-inbox/testing');
const { FORMS, book, outcomes, shop } = require('./forms');

const { batchOf, createDatabase, deliver, deliverTwice, deliverWithFailure, eventBridgeEnvelope, kinesisEvent, snsEnvelope, sqsEvent } = testing;

for (const [name, form] of Object.entries(FORMS)) {
  test(`${name}: each message has its outcome and its reason`, async () => {
    const results = await deliverTwice(form(book), batchOf(sqsEvent({ id: 'a' }, { id: 'm-1' }), sqsEvent({ id: 'bad' })));
    assert.deepEqual(outcomes(results), ['processed', 'failed, retried', 'duplicate', 'failed, retried']);
    assert.deepEqual(results[0], { id: 'm-1', outcome: 'processed', reason: undefined, isRetried: false });
    assert.match(results[1].reason, /^.*the real error.*$/);
  });

  test(`${name}: a failure in between shows the write outside of the transaction`, async () => {
    const counts = [];
    // The inbox cannot see this client.
    const other = new (require('pg').Pool)({ connectionString: shop.database.url, maxUses: 1 });
    const careless = form(async (body, tx, record) => {
      counts.push(record.attributes.ApproximateReceiveCount);
      await book({ id: 'inside' }, tx);
      await book({ id: 'outside' }, other);
    });
    const results = await deliverWithFailure(careless, sqsEvent({}));
    assert.deepEqual(outcomes(results), ['failed, retried', 'processed']);
    assert.match(results[0].reason, /test/);
    assert.deepEqual(await shop.booked(), ['inside', 'outside', 'outside']);
    assert.deepEqual(counts, ['1', '2']);
  });

  test(`${name}: a group waits for its failed message, and a stream retries the whole batch`, async () => {
    const fifo = batchOf(...['bad', 'a', 'b'].map((id) => sqsEvent({ id }, { group: id === 'b' ? 'other' : 'one' })));
    assert.deepEqual(outcomes(await deliver(form(book), fifo)), ['failed, retried', 'not_started, retried', 'processed']);
    assert.deepEqual(outcomes(await deliverWithFailure(form(book), kinesisEvent({ id: 'c' }))), ['failed, retried', 'processed']);
    assert.deepEqual(await shop.booked(), ['b', 'c']);
  });
}

test('a real failure is printed, and a planned one is not', async () => {
  await deliverWithFailure(FORMS.createInbox(book), batchOf(sqsEvent({ id: 'a' }), sqsEvent({ id: 'bad' }, { id: 'm-2' })));
  assert.match(shop.logged, /^lambda-inbox: m-2: failed: .*the real error.*\n$/);
});

test('the inbox reads the envelopes and attributes, and what it publishes is not sent', async () => {
  const sqs = new SQSClient({ region: 'us-east-1' });
  mock.method(sqs, 'send', async () => ({}));
  const queue = 'arn:aws:sqs:us-east-1:123456789012:next.fifo';
  const inbox = createInbox('create-inbox', shop.pool, { unwrap: ['sns', 'eventBridge'], key: { id: 'eventBridge' }, sqs, logger: console });
  const handler = inbox.handler(async ({ body, attributes, group }, tx) => {
    await inbox.publish(tx, queue, body, { attributes, group });
    await inbox.publish(tx, queue, 'a text', { group });
  });
  const inSns = snsEnvelope(eventBridgeEnvelope({ id: 'a' }), { attributes: { inner: '1' } });
  const results = await deliver(handler, batchOf(sqsEvent(inSns, { group: 'g', attributes: { outer: '2' } }), sqsEvent(inSns)));
  assert.deepEqual(outcomes(results), ['processed', 'duplicate']);
  assert.deepEqual(await shop.database.takePublished(), [
    { destination: queue, body: { id: 'a' }, attributes: { inner: '1', outer: '2' }, group: 'g' },
    { destination: queue, body: 'a text', attributes: {}, group: 'g' },
  ]);
  assert.deepEqual(await shop.database.takePublished(), []);
  assert.equal(sqs.send.mock.callCount(), 0);
  assert.doesNotMatch(shop.logged, /relay/);
});

test('a wrapper that loses the response or the context is named', async () => {
  const handler = FORMS.createInbox(book);
  await assert.rejects(deliver(async (...all) => void (await handler(...all)), sqsEvent({})), /no batchItemFailures/);
  await assert.rejects(deliver((event) => handler(event, testing.lambdaContext()), sqsEvent({})), /pass the event and the whole context/);
});

test('a function on another database is refused before its handler runs', async (t) => {
  const pool = new (require('pg').Pool)({ connectionString: shop.database.url.replace(/lambda_inbox_test_\w+/, 'postgres') });
  t.after(() => pool.end());
  await assert.rejects(deliver(createInbox('early', pool).handler(() => assert.fail()), sqsEvent({})), /import it after createDatabase/);
});

test('a dropped database is gone, and DATABASE_URL is as before', async () => {
  const other = await createDatabase();
  assert.equal(process.env.DATABASE_URL, other.url);
  await other.drop();
  assert.equal(process.env.DATABASE_URL, shop.database.url);
  await assert.rejects(other.query('SELECT'), /does not exist/);
});
