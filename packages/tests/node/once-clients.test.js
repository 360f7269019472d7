'use strict';

// `once` with each client.

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { createDynamoDBInbox } = require('lambda-inbox/dynamodb');
const { deliver, deliverWithFailure } = require('lambda-inbox/testing');
const { cards, stored } = require('./calls');
const { outcomes, shop } = require('./forms');
const { inboxOn, insert, open, orders, roundTripsOfTen } = require('./opened');
const { JOINING, gate, service } = require('./services');
const clients = require('./short-clients');

/** The inbox cannot see the pools of these clients. */
const ADAPTERS = ['kysely', 'own'];

function charging(inbox, run, call = cards.charge) {
  return inbox.handler(async ({ body: { id } }, tx) => run(tx, insert(await inbox.once('charge', id, () => call(id)))));
}

async function assertChargesOnce(handler) {
  const results = await deliverWithFailure(handler, orders('a', 'b', 'c'));
  assert.deepEqual(outcomes(results), [...Array(3).fill('failed, retried'), ...Array(3).fill('processed')], shop.logged);
  assert.deepEqual(
    [cards.charged.sort(), await shop.booked()],
    [
      ['a', 'b', 'c'],
      ['a-1', 'b-1', 'c-1'],
    ],
  );
  assert.doesNotMatch(shop.logged, /handler writes outside|written nothing|waited for|was not stored/);
}

for (const name of Object.keys(clients)) {
  test(`${name}: concurrent calls share one spare connection and survive a rollback`, async (t) => {
    const { db, run } = await open(t, name, 4);
    const allHaveStarted = gate();
    const call = async (id) => {
      const result = await cards.charge(id);
      if (cards.charged.length === 3) allHaveStarted.open();
      return allHaveStarted.then(() => result);
    };
    await assertChargesOnce(charging(inboxOn(db, { concurrency: 3 }), run, call));
  });

  if (!ADAPTERS.includes(name)) {
    test(`${name}: a pool that does not exceed the concurrency is refused`, async (t) => {
      const { db, run } = await open(t, name, 2);
      const [{ reason }] = await deliver(charging(inboxOn(db, { concurrency: 2 }), run), orders('a'));
      assert.match(reason, /make the pool, which has 2, larger than the concurrency option/);
      assert.deepEqual([cards.charged, await stored()], [[], {}]);
    });
  }

  if (!name.endsWith('postgres')) {
    test(`${name}: a first call adds two round trips, and a stored result adds one`, async (t) => {
      const { db, run } = await open(t, name);
      const inbox = inboxOn(db);
      const plain = await roundTripsOfTen(inbox.handler((_, tx) => run(tx, insert('a'))));
      const first = await roundTripsOfTen(charging(inbox, run));
      const again = await roundTripsOfTen(charging(inbox, run));
      assert.deepEqual([first - plain, again - plain], [20, 10]);
    });
  }
}

for (const name of JOINING) {
  test(`${name}: with join, a call within the application's own transaction survives a rollback`, async (t) => {
    const { joinable, run, transaction } = await service(t, name, 2);
    const inbox = inboxOn(joinable, { join: true });
    const pay = (id) => transaction(async (own) => run(insert(await inbox.once('charge', id, () => cards.charge(id))), own));
    await assertChargesOnce(inbox.handler(({ body }) => pay(body.id)));
  });
}

test('a PrismaClient with join makes each call once', async (t) => {
  const { db, run } = await open(t, 'prisma', 2);
  await assertChargesOnce(charging(inboxOn(db, { join: true }), run));
});

test('an inbox on DynamoDB refuses the call', async () => {
  const { DynamoDB } = require('@aws-sdk/client-dynamodb');
  const dynamo = createDynamoDBInbox('short', new DynamoDB({ endpoint: 'http://127.0.0.1:1' }), { table: 'inbox' });
  await assert.rejects(
    dynamo.once('charge', 'a', () => cards.charge('a')),
    /needs an inbox on Postgres/,
  );
  assert.deepEqual([cards.charged, await stored()], [[], {}]);
});
