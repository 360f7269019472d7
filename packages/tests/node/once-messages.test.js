'use strict';

// How a call belongs to its message: the default ID, the request's fingerprint, and writes inside the call.

const assert = require('node:assert/strict');
const { createHash } = require('node:crypto');
const fs = require('node:fs');
const { test } = require('node:test');
const { NotDone } = require('lambda-inbox');
const { deliver, sqsEvent } = require('lambda-inbox/testing');
const { cards, stored } = require('./calls');
const { shop } = require('./forms');
const { inboxOn, insert, open } = require('./opened');
const { gate, ignore, refuse } = require('./services');

const QUEUE = 'arn:aws:sqs:us-east-1:123456789012:receipts';
const charge = () => cards.charge('a');
const loseAnswer = () => charge().then(refuse);
const throttle = () => Promise.reject(new NotDone('too many requests'));
const never = () => assert.fail('it must not run');
const accept = ({ reason }) => shop.pool.query('SELECT lambda_inbox.accept_call($1)', [/calls accept ([\w-]+)/.exec(reason)[1]]);

/** Sends the tenant's order 7 with a new MessageId. */
async function send(work, { tenant = 'north', db = shop.pool } = {}) {
  const inbox = inboxOn(db, { key: { pointer: '/id', scopeAt: '/tenant' } });
  const once = (request, call, options) => inbox.once('charge', request, call, { checkAfterSeconds: 0, ...options });
  const handler = inbox.handler((_, tx) => work({ once, tx, inbox }));
  return (await deliver(handler, sqsEvent({ tenant, id: 7 })))[0];
}

test("a resend gets its message's result, and another tenant makes its own call", async () => {
  await send(({ once }) => once({}, charge).then(refuse));
  for (const tenant of ['north', 'south']) await send(async ({ once, tx }) => tx.query(insert(await once({}, charge))), { tenant });
  assert.deepEqual(await shop.booked(), ['a-1', 'a-2']);
  assert.deepEqual(await stored(), { 'key:north#7': 'a-1', 'key:south#7': 'a-2' });
});

test('a second call without an id fails the message', async () => {
  for (const [tenant, work] of Object.entries({
    sequential: ({ once }) => once({}, charge).then(() => once({}, never).catch(ignore)),
    concurrent: ({ once }) => Promise.allSettled([once({}, never), once({}, never)]),
  })) {
    assert.match((await send(work, { tenant })).reason, /second call.*give each call an id from the body/);
  }
  assert.deepEqual(await stored(), { 'key:sequential#7': 'a-1' });
});

test('a call with another request does not count as the retry of a postponed call', async (t) => {
  const { db } = await open(t, 'pg');
  const work = async ({ once }) => {
    const { mock } = t.mock.method(db, 'connect', refuse);
    await once({ to: 'ada' }, charge).catch(() => mock.restore());
    await once({ to: 'bob' }, charge).catch(ignore);
  };
  assert.deepEqual([(await send(work, { db })).outcome, cards.charged], ['failed', []]);
});

test('a rerun after a deadlock is not a second call', async () => {
  const faults = ['DO $$ BEGIN RAISE deadlock_detected; END $$'];
  const { outcome } = await send(({ once, tx }) => once({}, charge).then(() => tx.query(faults.shift() ?? 'SELECT')));
  assert.deepEqual([outcome, faults, cards.charged], ['processed', [], ['a']]);
});

test('the fingerprint is that of the canonical JSON when once is called', async () => {
  const request = { to: 'Zoë', note: undefined, lines: [{ sku: 'b', count: 2 }] };
  await send(({ once }) => Promise.all([once(request, charge), (request.to = 'changed')]));
  const hash = createHash('sha256').update('{"lines":[{"count":2,"sku":"b"}],"to":"Zoë"}').digest('hex');
  const { rows } = await shop.pool.query("SELECT encode(request_hash, 'hex') AS hash FROM lambda_inbox.inbox_call WHERE name <> ''");
  assert.deepEqual(rows, [{ hash: `01${hash}` }]);
});

test('a changed request fails without a call, a check or a fallback, until an operator accepts the call', async () => {
  await send(({ once }) => once({ cents: 300 }, charge).then(refuse));
  const refused = await send(({ once }) =>
    once({ cents: 450 }, charge, { check: charge })
      .catch(() => once({}, charge, { id: 'fallback' }))
      .catch(ignore),
  );
  assert.equal(refused.outcome, 'poison');
  assert.match(refused.reason, /a different request/);
  await accept(refused);
  await send(async ({ once, tx }) => tx.query(insert(await once({ cents: 450 }, charge))));
  assert.deepEqual([cards.charged, await shop.booked()], [['a'], ['a-1']]);
});

test('a request that is not JSON is refused by the name of its field', async () => {
  for (const value of [new FormData(), new Map([['secret', 1]]), Buffer.from('secret'), NaN, 1n, new Date(), ignore]) {
    const { reason } = await send(({ once }) => once({ files: [{ content: value }] }, charge).catch(ignore));
    assert.match(reason, /request\.files\[0\]\.content is not plain JSON/);
  }
  assert.deepEqual(cards.charged, []);
  assert.doesNotMatch(shop.logged, /secret/);
});

test('a result that cannot be stored fails the message even if the error is caught', async () => {
  assert.equal((await send(({ once }) => once({}, () => new Date()).catch(ignore))).outcome, 'poison');
});

test('a fallback is not called while a result is missing, even if the check finds nothing', async () => {
  await send(({ once }) => once({}, () => new Date()));
  const check = () => Promise.reject(new NotDone('no charge found'));
  const retried = await send(({ once }) => once({}, charge, { check }).catch(() => once({}, charge, { id: 'fallback' })));
  assert.equal(retried.outcome, 'poison');
  assert.deepEqual(cards.charged, []);
});

test('a call that has written keeps its result, and blocks each retry until an operator accepts it', async () => {
  const first = await send(({ once, tx }) => once({}, () => tx.query(insert('inside')).then(charge)));
  const repaired = async ({ once, tx }) => tx.query(insert(await once({}, charge)));
  assert.deepEqual([first.outcome, (await send(repaired)).outcome], ['poison', 'poison']);
  await accept(first);
  await send(repaired);
  assert.deepEqual([cards.charged, await shop.booked()], [['a'], ['a-1']]);
});

test('a publication, an unawaited write, and a write before a lost response or in an inner call are recorded too', async () => {
  const write = (tx) => tx.query(insert('inside')).then(ignore);
  for (const [tenant, work] of Object.entries({
    publish: ({ once, tx, inbox }) => once({}, () => inbox.publish(tx, QUEUE, 'paid')),
    lost: ({ once, tx }) => once({}, () => write(tx).then(loseAnswer)),
    inner: ({ once, tx }) => once({}, () => once({}, () => write(tx), { id: 'inner' }).catch(ignore)),
    async unawaited({ once, tx }) {
      const returned = gate();
      await once({}, () => void returned.then(() => write(tx)));
      returned.open();
    },
  })) {
    for (const delivery of [work, ({ once }) => once({}, never, { check: () => 'found' })]) {
      const { outcome, reason } = await send(delivery, { tenant });
      assert.equal(outcome, 'poison', tenant);
      assert.match(reason, /has written/);
    }
  }
  assert.deepEqual(await shop.booked(), []);
});

test('a check that writes leaves the outcome unknown, and no call follows it', async () => {
  for (const [tenant, answer] of Object.entries({ found: () => 'found', nothing: throttle })) {
    await send(({ once }) => once({}, refuse), { tenant });
    const { reason } = await send(({ once, tx }) => once({}, charge, { check: () => tx.query(insert('a')).then(answer) }), { tenant });
    await assert.rejects(accept({ reason }), /has no result/);
    assert.match((await send(({ once }) => once({}, charge, { check: answer }), { tenant })).reason, /has written/);
  }
  assert.deepEqual([cards.charged, await shop.booked()], [[], []]);
});

test('a call that writes and then throws NotDone fails its message, and leaves no attempt', async () => {
  const { outcome, reason } = await send(({ once, tx }) => once({}, () => tx.query(insert('a')).then(throttle)).catch(ignore));
  assert.deepEqual([outcome, await stored(), await shop.booked()], ['poison', {}, []]);
  assert.doesNotMatch(reason, /calls accept/);
});

test('a call may write in inbox.outside', async () => {
  const { outcome } = await send(({ once, inbox }) => once({}, () => inbox.outside(() => shop.pool.query(insert('log'))).then(charge)));
  assert.deepEqual([outcome, await shop.booked()], ['processed', ['log']]);
});

test('each attempt is read from the operating system, so that restored snapshots differ', async (t) => {
  const [openSync, readSync] = ['openSync', 'readSync'].map((name) => t.mock.method(fs, name).mock);
  for (const tenant of ['north', 'south']) await send(({ once }) => once({}, charge), { tenant });
  const read = readSync.calls.filter(({ result }) => result === 16).map((call) => call.arguments[1].toString('hex'));
  const { rows } = await shop.pool.query("SELECT attempt FROM lambda_inbox.inbox_call WHERE name <> '' ORDER BY id");
  assert.deepEqual(
    rows.map(({ attempt }) => attempt.replaceAll('-', '')),
    read,
  );
  assert.equal(openSync.calls.filter((call) => call.arguments[0] === '/dev/urandom').length, 2);
});
