'use strict';

// `once` with each client.

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { createDynamoDBInbox } = require('lambda-inbox/dynamodb');
const { deliver, deliverTwice, deliverWithFailure } = require('lambda-inbox/testing');
const { cards, stored } = require('./calls');
const { outcomes, shop } = require('./forms');
const { inboxOn, insert, open, orders, roundTripsOfTen } = require('./opened');
const { JOINING, gate, ignore, service } = require('./services');
const clients = require('./inbox-clients');

/** The inbox cannot see the pools of these clients. */
const ADAPTERS = ['kysely', 'own'];

function charging(inbox, run, call = cards.charge) {
  return inbox.handler(async ({ body: { id } }, tx) => run(tx, insert(await inbox.once('charge', {}, () => call(id), { id }))));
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
    const pay = (id) => transaction(async (own) => run(insert(await inbox.once('charge', {}, () => cards.charge(id), { id })), own));
    await assertChargesOnce(inbox.handler(({ body }) => pay(body.id)));
  });
}

/** Delivers an order twice. Its call charges the card and then runs `write`, and a check would find that charge. */
async function assertWriteFails(inbox, write) {
  const options = { id: 'a', check: () => cards.find('a'), checkAfterSeconds: 0, result: false };
  const call = (tx) => {
    cards.charged.push('a');
    return write(tx);
  };
  const handler = inbox.handler((_, tx) => inbox.once('charge', {}, () => call(tx), options).catch(ignore));
  const results = await deliverTwice(handler, orders('a'));
  assert.deepEqual([outcomes(results), cards.charged, await shop.booked()], [['poison, retried', 'poison, retried'], ['a'], []]);
  assert.match(results[0].reason, /has written \(INSERT booking\).*inbox.outside.*inboxctl calls accept/);
}

for (const name of Object.keys(clients).filter((name) => name !== 'own')) {
  test(`${name}: a write on tx inside a call fails every delivery`, async (t) => {
    const { db, run } = await open(t, name);
    await assertWriteFails(inboxOn(db), (tx) => run(tx, insert('a')));
  });

  test(`${name}: a call may read, and its handler may write meanwhile`, async (t) => {
    const { db, run } = await open(t, name);
    const inbox = inboxOn(db, { key: '/id' });
    const handler = inbox.handler(async (_, tx) => {
      const [started, written] = [gate(), gate()];
      const call = async () => {
        const read = Promise.resolve(run(tx, 'SELECT count(*) FROM booking'));
        started.open();
        await Promise.all([read, written]);
      };
      await Promise.all([inbox.once('charge', {}, call), started.then(() => run(tx, insert('a'))).then(written.open)]);
    });
    assert.deepEqual(outcomes(await deliver(handler, orders('a'))), ['processed'], shop.logged);
  });
}

for (const name of JOINING) {
  test(`${name}: with join, a transaction that writes inside a call fails every delivery`, async (t) => {
    const { joinable, run, transaction } = await service(t, name);
    await assertWriteFails(inboxOn(joinable, { join: true }), () => transaction((own) => run(insert('a'), own)));
  });
}

test('a refused write outside of tx inside a call fails every delivery, so that no check skips it', async () => {
  await assertWriteFails(inboxOn(shop.pool), () => shop.pool.query(insert('a')));
});

test('a PrismaClient with join makes each call once', async (t) => {
  const { db, run } = await open(t, 'prisma', 2);
  await assertChargesOnce(charging(inboxOn(db, { join: true }), run));
});

test('an inbox on DynamoDB refuses the call', async () => {
  const { DynamoDB } = require('@aws-sdk/client-dynamodb');
  const dynamo = createDynamoDBInbox('create-inbox', new DynamoDB({ endpoint: 'http://127.0.0.1:1' }), { table: 'inbox' });
  await assert.rejects(
    dynamo.once('charge', {}, () => cards.charge('a'), { id: 'a' }),
    /needs an inbox on Postgres/,
  );
  assert.deepEqual([cards.charged, await stored()], [[], {}]);
});
