'use strict';

// With the option join, the work that a handler leaves running does not meet the next message. test_transactions.py runs this file.

const assert = require('node:assert/strict');
const { AsyncResource, createHook } = require('node:async_hooks');
const { EventEmitter, once } = require('node:events');
const http = require('node:http');
const { test } = require('node:test');
const { setTimeout: sleep } = require('node:timers/promises');
const { deliver, deliverWithFailure, lambdaContext } = require('lambda-inbox/testing');
const { outcomes, shop } = require('./forms');
const { inboxOn, insert, orders } = require('./opened');
const { JOINING, gate, ignore, refuse, service } = require('./services');

/** While the inbox waits, it polls with timers of this length. */
const POLL_MS = 2;
const FAILED = 'failed, retried';
const joined = (db) => inboxOn(db, { join: true });

/** Runs one job at a time, and starts each in the context of the job that has just ended. */
function limiter() {
  const waiting = [];
  const runNext = async () => {
    await waiting[0]();
    waiting.shift();
    if (waiting.length) runNext();
  };
  return (job) => new Promise((resolve, reject) => waiting.push(() => job().then(resolve, reject)) === 1 && runNext());
}

async function listen(t, respond) {
  const server = http.createServer(respond).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.after(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${server.address().port}`;
}

for (const name of JOINING) {
  test(`${name}: the queued jobs of a failed message are rolled back with it`, async (t) => {
    const { joinable, run, transaction } = await service(t, name, 1);
    const limit = limiter();
    const store = (row) => sleep(5).then(() => (row === 'bad 1' ? refuse() : transaction((own) => run(insert(row), own))));
    const handler = joined(joinable).handler(({ body }) => Promise.all([1, 2, 3].map((line) => limit(() => store(`${body.id} ${line}`)))));
    assert.deepEqual(outcomes(await deliver(handler, orders('bad', 'b'))), [FAILED, 'processed']);
    assert.deepEqual(await shop.booked(), ['b 1', 'b 2', 'b 3']);
  });

  test(`${name}: a listener's write is stored once, before the response`, async (t) => {
    const { joinable, run } = await service(t, name, 1);
    const events = new EventEmitter().on('placed', (id) => sleep(10).then(() => run(insert(`receipt ${id}`))));
    const handler = joined(joinable).handler(({ body }) => void events.emit('placed', body.id));
    assert.deepEqual(outcomes(await deliverWithFailure(handler, orders('a'))), [FAILED, 'processed']);
    assert.deepEqual(await shop.booked(), ['receipt a']);
  });

  test(`${name}: a listener that breaks a rule of join runs between two messages`, async (t) => {
    const { joinable, run, transaction } = await service(t, name, 1);
    const listener = async (id) => {
      await sleep(10);
      await transaction(async (own) => {
        await run('SELECT 1 FROM pg_advisory_lock(7)', own);
        await run(insert(`receipt ${id}`), own);
        await run('SELECT 1 FROM pg_advisory_unlock(7)', own);
      });
    };
    let seenByNext;
    const handler = joined(joinable).handler(async ({ body }) => {
      if (body.id === 'bad') return refuse((seenByNext = await shop.booked()));
      await run(insert(body.id));
      listener(body.id);
    });
    assert.deepEqual(outcomes(await deliver(handler, orders('a', 'bad'))), ['processed', FAILED]);
    assert.deepEqual(seenByNext, ['a', 'receipt a']);
    assert.match(shop.logged, /after its end, so a crash can lose it/);
  });
}

const timerWarnings = () => shop.logged.match(/waited for a timer.*clear the timer, call its unref/g)?.length ?? 0;

for (const [outcome, end] of Object.entries({ processed: ignore, [FAILED]: refuse })) {
  test(`a wait for a timer that sends no query causes one warning if the message is ${outcome}`, async (t) => {
    const { db } = await service(t, 'pg');
    const handler = joined(db).handler(() => end(setTimeout(ignore, 300)));
    assert.deepEqual(outcomes(await deliver(handler, orders('a', 'b'))), [outcome, outcome]);
    assert.equal(timerWarnings(), 1);
  });

  test(`a timer that sends a query, or follows the advice, causes no such warning if the message is ${outcome}`, async (t) => {
    const { db, run } = await service(t, 'pg');
    const inbox = joined(db);
    const handler = inbox.handler(async () => {
      setTimeout(() => run('SELECT 1'), 60);
      clearTimeout(setTimeout(ignore, 400));
      setTimeout(ignore, 400).unref();
      await inbox.outside(() => void setTimeout(ignore, 400));
      await end();
    });
    assert.deepEqual(outcomes(await deliver(handler, orders('a'))), [outcome]);
    assert.equal(timerWarnings(), 0);
  });
}

test("a listener's timer finds its message committed", async (t) => {
  const { db, run } = await service(t, 'pg');
  let seen;
  const handler = joined(db).handler(async () => {
    await run(insert('a'));
    // The pool has a connection ready, so that the read would come before a COMMIT that waits for the timer.
    await shop.booked();
    seen = sleep(300).then(shop.booked);
  });
  await deliver(handler, orders('a'));
  assert.deepEqual(await seen, ['a']);
});

test('a message waits for a transaction that is open when its handler returns', async (t) => {
  const { db, run, transaction } = await service(t, 'pg');
  const handler = joined(db).handler(() => void transaction((own) => sleep(10).then(() => run(insert('own'), own))));
  assert.deepEqual(outcomes(await deliverWithFailure(handler, orders('a'))), [FAILED, 'processed']);
  assert.deepEqual(await shop.booked(), ['own']);
  assert.doesNotMatch(shop.logged, /after its end/);
});

test("a message commits before its listeners' requests are answered, and the next message waits for them", async (t) => {
  const { db, run } = await service(t, 'pg');
  const url = await listen(t, async (request, response) => {
    while (!(await shop.booked()).includes(request.url.slice(1))) await sleep(2);
    response.end();
  });
  let seenByLast;
  const handler = joined(db).handler(async ({ body: { id } }) => {
    if (id === 'last') return void (seenByLast = await shop.booked());
    await run(insert(id));
    const confirm = () => run(insert(`${id} confirmed`));
    if (id === 'fetch') fetch(`${url}/${id}`).then(confirm);
    else http.get(`${url}/${id}`, confirm);
  });
  await deliver(handler, orders('fetch', 'http', 'last'));
  assert.deepEqual(seenByLast, ['fetch', 'fetch confirmed', 'http', 'http confirmed']);
});

test('a failed message waits for its requests, and rolls back what follows them', async (t) => {
  const { db, run, transaction } = await service(t, 'pg');
  const url = await listen(t, (_, response) => setTimeout(() => response.end(), 20));
  const handler = joined(db).handler(() => void http.get(url, () => transaction((own) => run(insert('listener'), own))));
  assert.deepEqual(outcomes(await deliverWithFailure(handler, orders('a'))), [FAILED, 'processed']);
  assert.deepEqual(await shop.booked(), ['listener']);
});

test('timeouts that nobody clears do not use up the time of later messages', async (t) => {
  const { db, run } = await service(t, 'pg');
  const timers = [];
  t.after(() => timers.forEach(clearTimeout));
  const handler = joined(db).handler(async ({ body: { id } }) => {
    await Promise.race([run(insert(id)), new Promise((resolve) => timers.push(setTimeout(resolve, id === 'bad' ? 4900 : 990)))]);
    if (id === 'bad') await refuse();
  });
  const response = await handler(orders('bad', 'bad', ...'abcdef'), lambdaContext({ timeoutMs: 5000 }));
  assert.deepEqual([response.batchItemFailures.length, await shop.booked()], [2, [...'abcdef']]);
});

test("the wait does not depend on a test's fake timers", async (t) => {
  const { db, run } = await service(t, 'pg');
  t.mock.timers.enable();
  const handler = joined(db).handler(() => Promise.all([run('SELECT pg_sleep(0.02)'), refuse()]));
  assert.deepEqual(outcomes(await deliver(handler, orders('a'))), [FAILED]);
  t.mock.timers.reset();
});

test('a healthy handler waits for nothing', async (t) => {
  const { db, run } = await service(t, 'pg');
  const url = await listen(t, (_, response) => {
    // Node caches the Date header with a timer that runs until the next full second, and that could be as long as POLL_MS.
    response.sendDate = false;
    // The body never ends, and nobody reads it.
    response.write('x');
  });
  const delays = [];
  const hook = createHook({ init: (_id, type, _trigger, timer) => void (type === 'Timeout' && delays.push(timer._idleTimeout)) }).enable();
  t.after(() => hook.disable());
  const timers = [];
  t.after(() => timers.forEach(clearTimeout));
  const handler = joined(db).handler(async () => {
    await fetch(url, { signal: AbortSignal.timeout(900) }).catch(ignore);
    await new Promise((resolve) => http.get(url, (response) => resolve(response.on('error', ignore))));
    await Promise.race([run(insert('a')), new Promise((resolve) => timers.push(setTimeout(resolve, 5000)))]);
    timers.push(setInterval(ignore, 100), setTimeout(ignore, 900).unref());
  });
  assert.deepEqual(outcomes(await deliver(handler, orders('a'))), ['processed']);
  assert.ok(delays.includes(5000) && !delays.includes(POLL_MS));
});

const FAILURES = {
  throws: refuse,
  'aborts the transaction': ({ tx }) => tx.query('SELECT 1 / 0'),
  'breaks a rule of join': ({ run }) => run('VACUUM'),
  'catches such an error, and waits for the cache': ({ run, transaction }) => transaction((own) => run('VACUUM', own)).catch(ignore),
};

for (const [what, fail] of Object.entries(FAILURES)) {
  test(`a cache is loaded although the message that began to load it ${what}`, async (t) => {
    const { db, run, transaction } = await service(t, 'pg', 1);
    let cache;
    let rates;
    const handler = joined(db).handler(async ({ body }, tx) => {
      try {
        if (body.id === 'bad') await fail({ run, transaction, tx });
      } finally {
        // The timer starts here, so that the query follows the failure however slow that is.
        cache ??= sleep(50).then(() => transaction(async (own) => (rates = await own.query("SELECT 'rate' AS value"))));
      }
      await cache;
      await run(insert(rates.rows[0].value));
    });
    assert.deepEqual(outcomes(await deliver(handler, orders('bad', 'b'))), [FAILED, 'processed']);
    assert.deepEqual(await shop.booked(), ['rate']);
  });
}

/** Returns a function that runs work in the context of the running handler, which our wait cannot see. */
const inThisContext = () => AsyncResource.bind((work) => work());

test('the read of a failed message is not deferred until other transactions have ended', async (t) => {
  const { db, run } = await service(t, 'pg', 1);
  await run('SET default_transaction_deferrable = on');
  let late;
  await deliver(
    joined(db).handler(() => refuse((late = inThisContext()))),
    orders('a'),
  );
  const sql = "SELECT current_setting('default_transaction_deferrable') AS session, current_setting('transaction_deferrable') AS read";
  assert.deepEqual((await late(() => db.query(sql))).rows, [{ session: 'on', read: 'off' }]);
});

test('after its ROLLBACK, the work of a failed message can read and cannot write', async (t) => {
  const { db, run, transaction } = await service(t, 'pg');
  await run(`CREATE FUNCTION hidden_write() RETURNS void LANGUAGE sql AS $$ ${insert('hidden')} $$`);
  let late;
  await deliver(
    joined(db).handler(() => refuse((late = inThisContext()))),
    orders('a'),
  );
  let tenant;
  await late(() =>
    transaction(async (own) => {
      await own.query("SET LOCAL shop.tenant = 'x'");
      tenant = (await own.query("SELECT current_setting('shop.tenant') AS name")).rows[0].name;
    }),
  );
  assert.equal(tenant, 'x');
  for (const sql of [
    insert('plain'),
    'SELECT hidden_write()',
    'COMMIT; SELECT hidden_write()',
    'BEGIN READ WRITE; SELECT hidden_write()',
  ]) {
    await assert.rejects(
      late(() => run(sql)),
      /a write was refused/,
    );
  }
  await run(insert('other caller'));
  assert.deepEqual(await shop.booked(), ['other caller']);
});

test('a message runs again if its job was refused in the context of a failed one', async (t) => {
  const { db, run } = await service(t, 'pg');
  const contexts = [];
  const handler = joined(db).handler(async ({ body }) => {
    if (body.id === 'bad') await refuse(contexts.push(inThisContext()));
    const inContext = contexts.pop() ?? inThisContext();
    await inContext(() => run(insert(body.id))).catch(ignore);
  });
  assert.deepEqual(outcomes(await deliver(handler, orders('bad', 'b'))), [FAILED, 'processed']);
  assert.deepEqual(await shop.booked(), ['b']);
});

test("a committed message's late write is stored although the next message fails, and locks nothing that it needs", async (t) => {
  const { db, run, transaction } = await service(t, 'pg');
  let late;
  let rewarding;
  const hasBegun = gate();
  const reward = async (own) => {
    const locking = own.query('SELECT * FROM booking FOR UPDATE');
    hasBegun.open();
    await locking;
    await own.query("UPDATE booking SET id = id || ' rewarded'");
  };
  const handler = joined(db).handler(async ({ body }) => {
    if (body.id === 'a') return void [await run(insert('a')), (late = inThisContext())];
    rewarding = late(() => transaction(reward));
    await hasBegun;
    await run("UPDATE booking SET id = 'changed'");
    await refuse();
  });
  const results = await deliver(handler, orders('a', 'bad'));
  await rewarding;
  assert.match(results[1].reason, /sold out/);
  assert.deepEqual(await shop.booked(), ['a rewarded']);
});

for (const [what, wait] of Object.entries({
  'is stopped': (job) => job,
  'gives up': (job) => Promise.race([job, sleep(20).then(refuse)]),
})) {
  test(`a job in an earlier message's context is not stored if the message that waits for it ${what}`, async (t) => {
    const { db, run } = await service(t, 'pg');
    let stale;
    let job;
    const handler = joined(db).handler(({ body }) => {
      if (body.id === 'a') return void (stale = inThisContext());
      job = stale(() => run(insert('job')));
      return wait(job.then(ignore));
    });
    await deliver(handler, orders('a'));
    const response = await handler(orders('b'), lambdaContext({ timeoutMs: 1500 }));
    await assert.rejects(job, /it was refused/);
    assert.deepEqual([response.batchItemFailures.length, await shop.booked()], [1, []]);
  });
}

/** Delivers two messages, and returns the second one's outcome. Its handler starts `work` in the first one's context, and calls `end`. */
async function runInEarlierContext(db, work, end = (job) => Promise.all([job, refuse()])) {
  let stale;
  let job;
  const handler = joined(db).handler(({ body }) => {
    if (body.id === 'a') return void (stale = inThisContext());
    job = stale(() => work().catch(ignore));
    return end(job);
  });
  const results = await deliver(handler, orders('a', 'b'));
  await job;
  return outcomes(results)[1];
}

// With a pool of one connection, the job gets that connection only after the message has ended.
for (const name of JOINING) {
  test(`${name}: a late write is refused if the message that waits for it fails before it has a connection`, async (t) => {
    const { joinable, run } = await service(t, name, 1);
    assert.equal(await runInEarlierContext(joinable, () => run(insert('job'))), FAILED);
    assert.deepEqual(await shop.booked(), []);
    assert.match(shop.logged, /it was refused/);
  });

  test(`${name}: a late transaction stores nothing if it catches the refusal of its first write`, async (t) => {
    const { joinable, run, transaction } = await service(t, name, 1);
    const writeTwice = async (own) => {
      await run(insert('first'), own).catch(ignore);
      await run(insert('second'), own);
    };
    await runInEarlierContext(joinable, () => transaction(writeTwice));
    assert.deepEqual(await shop.booked(), []);
    assert.match(shop.logged, /it was refused/);
  });
}

test('a late write is refused if the message that waits for it fails during its locking read', async (t) => {
  const { db, run, transaction } = await service(t, 'pg');
  const work = () => transaction((own) => run('SELECT * FROM booking FOR UPDATE', own).then(() => run(insert('job'), own)));
  assert.equal(await runInEarlierContext(db, work), FAILED);
  assert.deepEqual(await shop.booked(), []);
  assert.match(shop.logged, /it was refused/);
});

for (const [outcome, end] of Object.entries({ processed: ignore, [FAILED]: refuse })) {
  test(`a late write that waits for a connection is stored if an unrelated message is ${outcome}`, async (t) => {
    const { db, run } = await service(t, 'pg', 1);
    assert.equal(await runInEarlierContext(db, () => run(insert('job')), end), outcome);
    assert.deepEqual(await shop.booked(), ['job']);
  });
}

test('after a refusal, background work can write again once it has released its connection', async (t) => {
  const { db, run } = await service(t, 'pg', 1);
  await runInEarlierContext(db, async () => {
    const client = await db.connect();
    for (const id of ['first', 'second']) await client.query(insert(id)).catch(ignore);
    client.release();
    await run(insert('after release'));
  });
  assert.deepEqual(await shop.booked(), ['after release']);
});
