'use strict';

// Every error of `once` fails its message, even if the handler catches it.

const assert = require('node:assert/strict');
const { randomUUID } = require('node:crypto');
const { test } = require('node:test');
const { NotDone, Permanent } = require('lambda-inbox');
const { deliver } = require('lambda-inbox/testing');
const { cards } = require('./calls');
const { shop } = require('./forms');
const { inboxOn, insert, open, orders } = require('./opened');
const { ignore } = require('./services');

const failing = (error) => () => Promise.reject(error);
const ageAttempts = () => shop.pool.query("UPDATE lambda_inbox.inbox_call SET started_at = now() - interval '1 h'");

async function run(work, db = shop.pool) {
  const inbox = inboxOn(db);
  const once = (id, call = () => cards.charge(id), options) => inbox.once('notice', {}, call, { id, ...options });
  const handler = inbox.handler(async (_, tx) => {
    await work(once);
    await tx.query(insert('row'));
  });
  return (await deliver(handler, orders('a')))[0];
}

test('NotDone fails the message even if it is caught, but an optional call can catch its own error', async () => {
  assert.match((await run((once) => once('b', failing(new NotDone())).catch(ignore))).reason, /inside one call.*did not act/);
  await run((once) => once('a', () => failing(new Error('reset'))().catch(ignore)));
  assert.deepEqual(await shop.booked(), ['row']);
});

test('a message does not commit while its call may have acted', async () => {
  const assertFails = async (work, cause) => assert.match((await run(work)).reason, new RegExp(`inside one call.*${cause}`));
  await assertFails((once) => once('a', failing(new Error('reset'))).catch(ignore), 'reset');
  await ageAttempts();
  await assertFails((once) => once('a').catch(ignore), 'inboxctl calls done');
  await assertFails((once) => once('a', undefined, { check: failing(new Error('status 503')) }).catch(ignore), 'status 503');
  assert.match((await run((once) => Promise.race([once('slow'), 'timed out']))).reason, /stopped waiting.*inside the call/);
  assert.deepEqual([cards.charged, await shop.booked()], [['slow'], []]);
});

test('a message does not commit without a call that was refused in inbox.outside', async () => {
  const inbox = inboxOn(shop.pool);
  const charge = () => inbox.once('charge', {}, () => cards.charge('a'), { id: 'a' });
  const handler = inbox.handler(async (_, tx) => {
    await inbox.outside(() => inbox.outside(charge)).catch(ignore);
    await tx.query(insert('row'));
  });
  const [{ outcome, reason }] = await deliver(handler, orders('a'));
  assert.deepEqual([outcome, cards.charged, await shop.booked()], ['failed', [], []]);
  assert.match(reason, /not in inbox.outside/);
});

test('no call starts after a caught error', async () => {
  for (const error of [new NotDone(), new Error('reset')]) {
    for (const options of [{}, { independent: true }]) {
      const id = randomUUID();
      const { reason } = await run((once) => once(id, failing(error)).catch(() => once('fallback', undefined, options)));
      assert.match(reason, /was not made, because its message has failed.*inside one call/);
    }
  }
  assert.deepEqual([cards.charged, await shop.booked()], [[], []]);
});

test('a refusal may become a permanent error', async () => {
  const { outcome } = await run((once) => once('a', failing(new NotDone())).catch(failing(new Permanent('no such card'))));
  assert.equal(outcome, 'poison');
});

test('an attempt that may be running retries the message, whatever the handler makes of the error', async () => {
  await run((once) => once('a', failing(new Error('reset'))));
  for (const [onError, expected] of [
    [ignore, /may be running/],
    [failing(new Permanent('bad address')), /may be running/],
    [failing(new Error('its own retry')), /its own retry/],
  ]) {
    const { outcome, reason } = await run((once) =>
      once('a')
        .catch(onError)
        .then(() => once('fallback').catch(ignore)),
    );
    assert.equal(outcome, 'failed');
    assert.match(reason, expected);
  }
  assert.deepEqual([cards.charged, await shop.booked()], [[], []]);
});

test('a missing connection retries the message, even if the handler retries the call itself', async (t) => {
  assert.match((await run((once) => once('a').catch(ignore), (await open(t, 'pg', 1)).db)).reason, /needs a free connection/);
  const { db } = await open(t, 'pg');
  const withoutConnection = (once) => {
    const { mock } = t.mock.method(db, 'connect', failing(new Error('too many clients')));
    return once('a').catch(() => mock.restore());
  };
  assert.match((await run(withoutConnection, db)).reason, /too many clients/);
  await run((once) => withoutConnection(once).then(() => once('a')), db);
  assert.deepEqual([cards.charged, await shop.booked()], [[], []]);
});
