'use strict';

// When `once` starts a call, and what happens if time runs out. All tests use the still clock.

const assert = require('node:assert/strict');
const { beforeEach, test } = require('node:test');
const { deliver } = require('lambda-inbox/testing');
const { Client } = require('pg');
const { cards, charging, stored } = require('./calls');
const { outcomes, shop } = require('./forms');
const { inboxOn, open, orders } = require('./opened');
const { gate, ignore, refuse } = require('./services');
const clock = require('./still-clock');

clock.stopForPostgres();
beforeEach(clock.reset);

/** Delivers an event to a function with a timeout of 30 s. */
const invoke = (handler, event) =>
  clock.invoke({ seconds: 30, still_clock: true }, (time) => deliver((copy, context) => handler(copy, { ...context, ...time }), event));

const slowCharge = (ms) => (id) => clock.sleep(ms).then(() => cards.charge(id));

/** Makes the process look like one on Lambda, and returns the mock of process.exit. */
function onLambda(t) {
  process.env.AWS_LAMBDA_FUNCTION_NAME = 'payments';
  t.after(() => delete process.env.AWS_LAMBDA_FUNCTION_NAME);
  return t.mock.method(process, 'exit', ignore).mock;
}

for (const [seconds, concurrency] of [
  [4, 1],
  [11, 1],
  [20, 1],
  [11, 3],
]) {
  test(`ten calls of ${seconds} s, ${concurrency} at a time, complete within 22 receives without a failure`, async (t) => {
    const exit = onLambda(t);
    const handler = charging({ call: slowCharge(1000 * seconds) }, inboxOn(shop.pool, { concurrency }));
    let { Records } = orders(...'0123456789');
    for (let receives = 1; Records.length && receives <= 22; receives += 1) {
      for (const { attributes } of Records) attributes.ApproximateReceiveCount = String(receives);
      const results = await invoke(handler, { Records });
      assert.deepEqual(
        results.filter(({ outcome }) => outcome === 'failed'),
        [],
      );
      Records = Records.filter((_, position) => results[position].isRetried);
    }
    assert.deepEqual([Records, cards.charged.length, (await shop.booked()).length, exit.callCount()], [[], 10, 10, 0]);
  });
}

test("after the first call, the server's timeout lets a transaction last as long as an extended turn", async () => {
  const inbox = inboxOn(shop.pool);
  const timeouts = [];
  const handler = inbox.handler(async ({ body }, tx) => {
    timeouts.push((await tx.query('SHOW idle_in_transaction_session_timeout')).rows[0].idle_in_transaction_session_timeout);
    await inbox.once('charge', {}, () => cards.charge(body.id), { id: body.id });
  });
  await invoke(handler, orders('a'));
  await invoke(handler, orders('b', 'c'));
  assert.deepEqual(timeouts, ['30s', '30s', '30s']);
});

test('with less than twice the longest call left, no call starts, but a stored result is returned', async () => {
  const inbox = inboxOn(shop.pool);
  const results = [];
  const handler = inbox.handler(async () => {
    for (const id of 'aab') results.push(await inbox.once('charge', {}, () => slowCharge(10_000)(id), { id }));
  });
  const [{ reason }] = await invoke(handler, orders('a'));
  assert.match(reason, /"b" was not started, because it might not finish/);
  assert.deepEqual([results, await stored()], [['a-1', 'a-1'], { a: 'a-1' }]);
});

test('if recording the attempt uses up the time, the attempt is deleted and no call starts', async (t) => {
  const { query } = Client.prototype;
  t.mock.method(Client.prototype, 'query', function (...args) {
    if (String(args[0]).includes('begin_call')) clock.block(200);
    return query.apply(this, args);
  });
  const inbox = inboxOn((await open(t, 'pg')).db);
  const handler = inbox.handler(() => clock.sleep(28_600).then(() => inbox.once('charge', {}, () => cards.charge('a'), { id: 'a' })));
  assert.match((await invoke(handler, orders('a')))[0].reason, /too little time left/);
  assert.deepEqual([cards.charged, await stored()], [[], {}]);
});

test('a handler that is stopped during its check starts no call', async () => {
  await invoke(charging({ call: refuse, checkAfterSeconds: 0 }), orders('a'));
  const inbox = inboxOn(shop.pool);
  const later = gate();
  let result;
  const check = () => clock.passWhile(later).then(() => cards.find('a'));
  const acts = {
    a: () => (result = inbox.once('charge', { id: 'a' }, () => cards.charge('a'), { id: 'a', check, checkAfterSeconds: 0 })),
    b() {
      later.open();
      return result.catch(ignore);
    },
  };
  const results = await invoke(
    inbox.handler(({ body }) => acts[body.id]()),
    orders('a', 'b'),
  );
  assert.deepEqual([outcomes(results), cards.charged], [['failed, retried', 'processed'], []]);
  assert.match(results[0].reason, /the handler was stopped/);
});

test('a handler that fails while its attempt is being recorded starts no call', async () => {
  const inbox = inboxOn(shop.pool);
  await invoke(
    inbox.handler(() => Promise.all([inbox.once('charge', {}, () => cards.charge('a'), { id: 'a' }), refuse()])),
    orders('a'),
  );
  assert.deepEqual([cards.charged, await stored()], [[], {}]);
});

test('the response waits for the running call of a handler that has failed', async (t) => {
  const exit = onLambda(t);
  const inbox = inboxOn(shop.pool);
  const charge = () => inbox.once('charge', {}, () => slowCharge(5000)('a'), { id: 'a' });
  await invoke(
    inbox.handler(() => Promise.all([charge(), clock.sleep(1000).then(refuse)])),
    orders('a'),
  );
  assert.deepEqual([await stored(), exit.callCount()], [{ a: 'a-1' }, 0]);
});

test('a call that ends just after its handler was stopped has its result stored', async (t) => {
  const exit = onLambda(t);
  const [{ reason }] = await invoke(charging({ call: slowCharge(29_200) }), orders('a', 'b'));
  assert.match(reason, /the handler was stopped after 29000 ms/);
  assert.deepEqual([await stored(), exit.callCount()], [{ a: 'a-1' }, 0]);
});

for (const isAwaited of [true, false]) {
  test(`on Lambda, the process exits if ${isAwaited ? 'an awaited' : 'an unawaited'} call is still running at the deadline`, async (t) => {
    const exit = onLambda(t);
    const inbox = inboxOn(shop.pool);
    const handler = inbox.handler(async () => {
      const result = inbox.once('charge', {}, clock.hang, { id: 'a' });
      if (isAwaited) await result;
    });
    await invoke(handler, orders('a'));
    assert.deepEqual([exit.calls.map((call) => call.arguments), await stored()], [[[1]], { a: null }]);
    assert.match(shop.logged, /the process is exiting.*Still running: the call "charge" for "a"/);
  });
}

test('outside of Lambda, a call that outlives its invocation still has its result stored', async () => {
  const inbox = inboxOn(shop.pool);
  const later = gate();
  let result;
  await invoke(
    inbox.handler(() => (result = inbox.once('charge', {}, () => clock.passWhile(later), { id: 'a' }))),
    orders('a'),
  );
  clock.block(60_000);
  later.open('late');
  assert.deepEqual([await result, await stored()], ['late', { a: 'late' }]);
});

test("a loop that catches each recipient's error is retried until it has reached all of them", async () => {
  const inbox = inboxOn(shop.pool);
  const handler = inbox.handler(async () => {
    for (const id of 'abc') await inbox.once('notice', {}, () => slowCharge(10_000)(id), { id }).catch(ignore);
  });
  const event = orders('a');
  for (const expected of ['failed, retried', 'failed, retried', 'processed'])
    assert.deepEqual(outcomes(await invoke(handler, event)), [expected]);
  assert.deepEqual(cards.charged, [...'abc']);
});
