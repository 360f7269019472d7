'use strict';

// A retry reaches the calls that its message has made, before it starts a new call or commits.

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { setTimeout: sleep } = require('node:timers/promises');
const { NotDone } = require('lambda-inbox');
const { deliver, sqsEvent } = require('lambda-inbox/testing');
const { cards, stored } = require('./calls');
const { shop } = require('./forms');
const { inboxOn, open } = require('./opened');
const { ignore, refuse } = require('./services');

const SKIPPED = /has not reached the earlier call "refund".*calls accept.*new calls.*independent.*IDs from the body/;
const throttle = () => Promise.reject(new NotDone('too many requests'));
const rowsOf = async (sql) => (await shop.pool.query(sql)).rows;
const blocking = () => rowsOf('SELECT id, reason FROM lambda_inbox.blocking_calls()');

/** Sends a return with a new MessageId, as a resend or a redrive does. */
async function attempt(work, { id = 'r-1', db = shop.pool, receives = 1, ...options } = {}) {
  const inbox = inboxOn(db, { key: '/id', ...options });
  const refund = (line, { call = () => cards.charge(line ?? 'whole'), ...more } = {}) =>
    inbox.once('refund', { cents: 500 }, call, line ? { id: line, ...more } : more);
  const event = sqsEvent({ id });
  event.Records[0].attributes.ApproximateReceiveCount = String(receives);
  const handler = inbox.handler(() => work(refund));
  return (await deliver(handler, event))[0];
}

const inTurn = (lines) => async (refund) => {
  for (const line of lines) await refund(line);
};

test('with each kind of client, an early return fails until an operator accepts it', async (t) => {
  for (const id of ['pg', 'postgres', 'knex', 'prisma']) {
    const { db } = await open(t, id);
    await attempt((refund) => refund(id).then(refuse), { id, db });
    const { outcome, reason } = await attempt(ignore, { id, db });
    assert.match(reason, SKIPPED);
    assert.deepEqual([outcome, await blocking()], ['failed', [{ id, reason: 'skipped' }]]);
    await shop.pool.query('SELECT lambda_inbox.accept_call($1)', [/calls accept ([\w-]+)/.exec(reason)[1]]);
    assert.equal((await attempt(ignore, { id, db })).outcome, 'processed');
  }
});

test('at each isolation level, a retry needs all of its calls', async () => {
  for (const isolationLevel of ['read committed', 'repeatable read', 'serializable']) {
    const [options, first, second] = [{ id: isolationLevel, isolationLevel }, `${isolationLevel} 1`, `${isolationLevel} 2`];
    cards.charged = [];
    await attempt((refund) => inTurn([undefined, first])(refund).then(refuse), options);
    for (const lines of [[], [undefined], [first], [undefined, second, first]]) {
      assert.match((await attempt(inTurn(lines), options)).reason, SKIPPED);
    }
    assert.equal((await attempt(inTurn([first, undefined, second]), options)).outcome, 'processed');
    assert.deepEqual([cards.charged, await blocking()], [['whole', first, second], []]);
  }
});

test('a new call waits for slow concurrent work to reach the earlier one', async () => {
  await attempt((refund) => refund('a').then(refuse));
  const late = async (refund) => {
    // The header shows that the new call has been held back.
    while (!(await rowsOf("SELECT FROM lambda_inbox.inbox_call WHERE (name, result) = ('', '1')")).length);
    await sleep(1200);
    assert.deepEqual(cards.charged, ['a']);
    await refund('a');
  };
  const { outcome } = await attempt((refund) => Promise.all([refund('b'), late(refund)]), { receives: 5 });
  assert.deepEqual([outcome, cards.charged], ['processed', ['a', 'b']]);
});

test('independent calls may be skipped or reordered, and outlive a refusal', async () => {
  const { reason } = await attempt(async (refund) => {
    for (const [line, call] of [['a'], ['b', throttle], ['c']]) await refund(line, { call, independent: true }).catch(ignore);
    await refund('dependent');
  });
  assert.match(reason, /did not act/);
  const { outcome } = await attempt((refund) => refund('b', { independent: true }).then(() => refund('c', { independent: true })));
  assert.deepEqual([outcome, cards.charged], ['processed', ['a', 'c', 'b']]);
});

test('a nested call is skipped with its outer call', async () => {
  const nested = (refund) => refund('outer', { call: () => refund('inner') });
  await attempt((refund) => nested(refund).then(refuse));
  assert.deepEqual([(await attempt(nested)).outcome, cards.charged], ['processed', ['inner']]);
});

test('calls that gain IDs use the record of the first', async () => {
  assert.match((await attempt(inTurn([undefined, undefined]))).reason, /give each call an id from the body/);
  await attempt((refund) => inTurn(['a', 'b', 'a'])(refund).then(refuse));
  assert.deepEqual([(await attempt(inTurn(['a', 'b']))).outcome, cards.charged], ['processed', ['whole', 'b']]);
});

test("no call starts after its message's transaction has ended", async (t) => {
  const { db } = await open(t, 'pg');
  db.on('connect', (client) => client.on('error', ignore));
  const terminate = `SELECT pg_terminate_backend(pid, 5000) FROM pg_locks WHERE relation = 'lambda_inbox.inbox'::regclass
    AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`;
  const { reason } = await attempt((refund) => rowsOf(terminate).then(() => refund('a')), { db });
  assert.match(reason, /transaction has ended/);
  assert.deepEqual([cards.charged, await stored()], [[], {}]);
});
