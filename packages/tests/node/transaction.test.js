'use strict';

// Handlers and setups that only Node's clients allow. test_transactions.py runs this file.

const assert = require('node:assert/strict');
const { AsyncLocalStorage } = require('node:async_hooks');
const { EventEmitter, once } = require('node:events');
const { connect, createServer } = require('node:net');
const { test } = require('node:test');
const { createInbox, exactlyOnce } = require('lambda-inbox');
const { deliver, lambdaContext, sqsEvent } = require('lambda-inbox/testing');
const { Client, Pool } = require('pg');
const { book, outcomes, shop } = require('./forms');
const { inboxOn, insert, open, orders } = require('./opened');
const clients = require('./inbox-clients');
const clock = require('./still-clock');

const QUEUE = 'arn:aws:sqs:eu-central-1:123456789012:parcels';

test('a list of queries that the handler returns is run', async (t) => {
  const { db } = await open(t, 'postgres');
  const handler = inboxOn(db).handler(({ body }, tx) => [tx`INSERT INTO booking VALUES (${body.id})`, tx.unsafe(insert('second'))]);
  assert.deepEqual(outcomes(await deliver(handler, orders('first'))), ['processed']);
  assert.deepEqual(await shop.booked(), ['first', 'second']);
});

test("a list of an ORM's queries fails its message, because they may have run or not", async (t) => {
  const { db } = await open(t, 'knex');
  const handler = inboxOn(db).handler(async (_, tx) => {
    const queries = [tx.raw(insert('a'))];
    await Promise.all(queries);
    return queries;
  });
  assert.match((await deliver(handler, orders('a')))[0].reason, /await them, and return nothing/);
  assert.deepEqual(await shop.booked(), []);
});

test('a publication without await that fails in a nested transaction fails its message', async (t) => {
  const inbox = inboxOn((await open(t, 'knex')).db);
  const handler = inbox.handler((_, tx) => tx.transaction(async (inner) => void inbox.publish(inner, QUEUE, { amount: NaN })));
  assert.deepEqual(outcomes(await deliver(handler, orders('a'))), ['failed, retried']);
});

test('such a publication fails only its own message, also beside another handler', async (t) => {
  const inbox = createInbox('create-inbox', (await open(t, 'knex')).db, { logger: console, concurrency: 2 });
  const [started, published] = [new EventEmitter(), new EventEmitter()];
  const isRunning = once(started, 'done');
  const handler = inbox.handler(async ({ body }, tx) => {
    if (body.id === 'waits') return void (await Promise.all([once(published, 'done'), started.emit('done')]));
    await isRunning;
    await tx.transaction(async (inner) => void inbox.publish(inner, QUEUE, { amount: NaN }));
    published.emit('done');
  });
  assert.deepEqual(outcomes(await deliver(handler, orders('publishes', 'waits'))), ['failed, retried', 'processed']);
});

for (const name of Object.keys(clients)) {
  test(`a refused publication fails its message even if its error is ignored and nobody awaits it: ${name}`, async (t) => {
    const inbox = inboxOn((await open(t, name)).db);
    const handler = inbox.handler((_, tx) => void inbox.publish(tx, QUEUE, '').catch(() => {}));
    assert.notEqual(outcomes(await deliver(handler, orders('a')))[0], 'processed');
  });
}

test('a publication that comes after its handler has ended is logged, and harms no other message', async (t) => {
  const inbox = inboxOn((await open(t, 'knex')).db);
  let late;
  const handler = inbox.handler(async ({ body }, tx) => {
    late?.();
    late ??= () => void inbox.publish(tx, QUEUE, {});
    await tx.raw(insert(body.id));
  });
  assert.deepEqual(outcomes(await deliver(handler, orders('a', 'b'))), ['processed', 'processed']);
  assert.match(shop.logged, /after its handler had ended/);
});

test("a list of Prisma's queries runs once, whether the handler has awaited it or not", async (t) => {
  const handler = inboxOn((await open(t, 'prisma')).db).handler(async ({ body }, tx) => {
    const queries = [tx.$executeRawUnsafe(insert(body.id))];
    if (body.id === 'awaited') await Promise.all(queries);
    return queries;
  });
  assert.deepEqual(outcomes(await deliver(handler, orders('awaited', 'returned'))), ['processed', 'processed']);
  assert.deepEqual(await shop.booked(), ['awaited', 'returned']);
});

test('a query that never runs because its await is missing is named in a warning', async (t) => {
  const { db } = await open(t, 'drizzle on pg');
  await deliver(inboxOn(db).handler(async (_, tx) => void tx.execute(insert('lost'))), orders('a'));
  assert.match(shop.logged, /written nothing through tx.*awaits its queries/);
});

test('a parameter that looks like a stack frame is not logged', async (t) => {
  const { db } = await open(t, 'drizzle on pg');
  const query = require('drizzle-orm').sql`INSERT INTO missing VALUES (${'Leave it\n at the back door'}, ${'s3cret'})`;
  await inboxOn(db).handler((_, tx) => tx.execute(query))(orders('a'), lambdaContext());
  assert.match(shop.logged, /missing.*does not exist/);
  assert.doesNotMatch(shop.logged, /back door|s3cret/);
});

test('a handler for a whole event fails with the fix', async () => {
  const run = (handler) => deliver(inboxOn(shop.pool).handler(handler), orders('a'));
  const [reads] = await run((event) => event.Records.forEach(book));
  const [returns] = await run(({ id }) => ({ batchItemFailures: [{ itemIdentifier: id }] }));
  assert.match(reads.reason, /takes \(message, tx\)/);
  assert.deepEqual([returns.isRetried, /throw an error to fail/.test(returns.reason)], [true, true]);
});

test('a generator is refused', () => {
  assert.throws(() => inboxOn(shop.pool).handler(async function* () {}), /takes a function/);
});

test('a publication without await is stored, or fails its message', async () => {
  const inbox = inboxOn(shop.pool);
  const handler = inbox.handler(async ({ body }, tx) => {
    await book(body, tx);
    const published = inbox.publish(tx, QUEUE, { amount: body.id === 'good' ? 1 : NaN });
    if (body.id === 'caught') await published.catch(() => {});
  });
  assert.deepEqual(outcomes(await deliver(handler, orders('good', 'forgotten', 'caught'))), ['processed', 'failed, retried', 'processed']);
  assert.deepEqual(await shop.booked(), ['caught', 'good']);
  assert.deepEqual((await shop.database.takePublished()).map(({ body }) => body), [{ amount: 1 }]);
});

test('a query of postgres.js that is sent late stays out of the next transaction', async (t) => {
  const { db } = await open(t, 'postgres');
  let late;
  const handler = inboxOn(db).handler(async ({ body }, tx) => {
    if (late) await assert.rejects(late, /transaction has ended/);
    late ??= tx.unsafe(insert('late'));
    await tx.unsafe(insert(body.id));
  });
  assert.deepEqual(outcomes(await deliver(handler, orders('a', 'b'))), ['processed', 'processed']);
  assert.deepEqual(await shop.booked(), ['a', 'b']);
});

test("a stopped handler's query keeps no lock from the next message", async (t) => {
  const names = Object.keys(clients).filter((name) => name !== 'own');
  // Loading a library blocks the thread, so all are loaded and connected before any invocation's time runs.
  const opened = await Promise.all(names.map((name) => open(t, name)));
  await Promise.all(opened.flatMap(({ db, run }) => [run(db, 'SELECT 1'), run(db, 'SELECT 2')]));
  const run = async (name, lock) => {
    const client = opened[lock];
    const handler = inboxOn(client.db).handler(async ({ body }, tx) => {
      await client.run(tx, `SET LOCAL statement_timeout = 0`);
      await client.run(tx, `SELECT CAST(pg_advisory_xact_lock(${lock}) AS text)`);
      await client.run(tx, body.id === 'slow' ? 'SELECT CAST(pg_sleep(60) AS text)' : insert(name));
    });
    const event = orders('slow', 'next');
    const { batchItemFailures } = await handler(event, lambdaContext({ timeoutMs: 6000 }));
    assert.deepEqual(batchItemFailures[0], { itemIdentifier: event.Records[0].messageId }, name);
    // The next message has only a second, and a slow machine may need that to connect. The lock would last for a minute.
    assert.deepEqual(await handler({ Records: [event.Records[1]] }, lambdaContext({ timeoutMs: 20_000 })), { batchItemFailures: [] }, name);
  };
  await Promise.all(names.map(run));
});

async function inTransaction(client, work) {
  await client.query('BEGIN');
  try {
    await work((sql) => client.query(sql));
    await client.query('COMMIT');
  } catch (error) {
    await client.query('ROLLBACK');
    throw error;
  }
}

async function onThePool(work) {
  const client = await shop.pool.connect();
  await inTransaction(client, work).finally(() => client.release());
}

test('two consumers with a client each run side by side', async (t) => {
  const consume = async (name) => {
    const client = new Client({ connectionString: shop.database.url });
    t.after(() => client.end());
    await client.connect();
    const handler = exactlyOnce(name, (sql) => client.query(sql), (_, claim) => inTransaction(client, claim));
    return (await handler(orders(...'abcdefghij'), lambdaContext())).batchItemFailures;
  };
  assert.deepEqual(await Promise.all(['first', 'second'].map(consume)), [[], []]);
});

test("a pool whose queries join their caller's transaction is not taken for one client", async () => {
  const current = new AsyncLocalStorage();
  const query = (sql) => current.getStore()?.(sql) ?? shop.pool.query(sql);
  const handler = exactlyOnce('exactly-once', query, (_, claim) => onThePool((run) => current.run(run, () => claim(query))), { concurrency: 2 });
  assert.deepEqual(outcomes(await deliver(handler, orders('a', 'b'))), ['processed', 'processed']);
  assert.doesNotMatch(shop.logged, /share one connection/);
});

test("on one client, a neighbour's COMMIT or ROLLBACK never meets a claim, also in the first batch", async (t) => {
  const client = new Client(shop.database.url);
  await client.connect();
  t.after(() => client.end());
  const query = (sql) => client.query(sql);
  const ids = ['commits', 'throws'].flatMap((end) => [0, 1, 2, 3].map((lookUps) => `${end} ${lookUps}`));
  for (const id of ids) {
    const [end, lookUps] = id.split(' ');
    const handle = async ({ body }, claim) => {
      await query('BEGIN');
      if (JSON.parse(body).id === id) await claim(query).then(() => query(insert(id)));
      else {
        for (let n = 0; n < lookUps; n += 1) await query('SELECT 1');
        if (end === 'throws') throw new Error('it is not valid');
        claim.nothing();
      }
      await query('COMMIT');
    };
    const handler = exactlyOnce('own', query, (...given) => handle(...given).catch((error) => query('ROLLBACK').then(() => Promise.reject(error))), { concurrency: 2 });
    const event = orders(id, 'neighbour');
    await handler(event, lambdaContext());
    await handler(event, lambdaContext());
  }
  assert.deepEqual(await shop.booked(), ids);
});

test('on a pool, handlers run at once although none has claimed yet', async (t) => {
  const { db } = await open(t, 'pg');
  const second = new EventEmitter();
  const handle = async ({ body }, claim) => {
    if (JSON.parse(body).id === 'waits') await once(second, 'runs');
    second.emit('runs');
    claim.nothing();
  };
  const handler = exactlyOnce('own', (sql) => db.query(sql), handle, { concurrency: 2 });
  assert.deepEqual(outcomes(await deliver(handler, orders('waits', 'second'))), ['ignored', 'ignored']);
});

test('claim.nothing() does not acknowledge a message whose forgotten transaction claims it and rolls back during the batch', async (t) => {
  const { db } = await open(t, 'knex');
  let forgotten;
  const handle = async (_, claim) => {
    claim.nothing();
    // The second message waits for the first one's transaction.
    if (forgotten) return forgotten.catch(() => {});
    forgotten = db.transaction((tx) => claim((sql) => tx.raw(sql)).then(() => tx.raw('SELECT 1 / 0')));
  };
  const handler = exactlyOnce('own', (sql) => db.raw(sql), handle);
  assert.deepEqual(outcomes(await deliver(handler, orders('forgets', 'waits'))), ['failed, retried', 'ignored']);
});

test('a claim without await commits with its work, also if handlers run at once', async () => {
  const work = (record, claim) =>
    onThePool(async (run) => {
      claim(run).catch(() => {});
      await run('INSERT INTO booking VALUES (pg_current_xact_id())');
    });
  await deliver(exactlyOnce('exactly-once', (sql) => shop.pool.query(sql), work, { concurrency: 2 }), orders('a', 'b'));
  const keys = await shop.database.query('SELECT FROM lambda_inbox.inbox JOIN booking ON inbox.xmin = booking.xmin');
  assert.equal(keys.length, 2);
});

test('a pg that does not tell its status refuses a write after a ROLLBACK too', async (t) => {
  const pool = new Pool({ connectionString: shop.database.url }).on('connect', (client) => (client.getTransactionStatus = undefined));
  t.after(() => pool.end());
  const handler = inboxOn(pool).handler((_, tx) => tx.query('ROLLBACK').then(() => tx.query(insert('late'))));
  assert.deepEqual(outcomes(await deliver(handler, orders('a'))), ['failed, retried']);
  assert.deepEqual(await shop.booked(), []);
});

test("Drizzle's connection is not used again if its ROLLBACK has timed out", async (t) => {
  const pool = new Pool({ connectionString: shop.database.url, max: 1 });
  t.after(() => pool.end());
  let first;
  pool.once('connect', (client) => (first = client));
  const db = require('drizzle-orm/node-postgres').drizzle(pool);
  const handler = inboxOn(db).handler(({ body }, tx) => {
    if (body.id !== 'slow') return tx.execute(insert(body.id));
    first.connectionParameters.query_timeout = 200;
    return tx.execute('SELECT pg_sleep(20)');
  });
  const results = await deliver(handler, orders('slow', 'next'));
  assert.deepEqual(outcomes(results), ['failed, retried', 'processed']);
  assert.match(results[0].reason, /Query read timeout/);
});

test('a subscriber of TypeORM may write before the COMMIT', async (t) => {
  const { db } = await open(t, 'typeorm');
  db.subscribers.push({ beforeTransactionCommit: ({ queryRunner }) => queryRunner.query(insert('audit')) });
  await deliver(inboxOn(db).handler((_, tx) => tx.query(insert('a'))), orders('a'));
  assert.deepEqual(await shop.booked(), ['a', 'audit']);
});

test("Sequelize's replica is never asked", async (t) => {
  const { Sequelize } = require('sequelize');
  const { hostname: host, port, username, password, pathname } = new URL(shop.database.url);
  const write = { host, port, username, password, database: pathname.slice(1) };
  const replication = { write, read: [{ ...write, database: 'postgres' }] };
  const db = new Sequelize({ dialect: 'postgres', logging: false, replication, query: { nest: true } });
  t.after(() => db.close());
  const handler = inboxOn(db).handler((_, transaction) => db.query(insert('a'), { transaction }));
  assert.deepEqual(outcomes(await deliver(handler, orders('a'))), ['processed']);
});

test('a role that may not use the schema is named in the reason', async () => {
  const [{ reason }] = await deliver(inboxOn(shop.pool).handler((_, tx) => tx.query('SET LOCAL ROLE pg_monitor')), orders('a'));
  assert.match(reason, /grant that role USAGE/);
});

test('the table is not asked about messages that never started', async (t) => {
  const asked = [];
  const { db } = clients.own(shop.database.url, 1);
  const { query } = db;
  t.after(db.end);
  db.query = (sql, tx) => asked.push(sql.match(/look_up/g)?.length) && query(sql, tx);
  t.mock.timers.enable({ apis: ['Date'], now: Date.now() });
  // The second handler uses up the time.
  const handler = inboxOn(db).handler(({ body }) => t.mock.timers.tick(body.id === 'b' ? 29_000 : 0));
  await handler(orders('a', 'b', 'c', 'd'), lambdaContext({ timeoutMs: 30_000 }));
  assert.deepEqual(asked.filter(Boolean), [4, 2]);
});

test('a connection that goes silent in a query of ours is replaced', async (t) => {
  const url = new URL(shop.database.url);
  const server = { host: url.hostname, port: url.port };
  let silences = 1;
  const relay = createServer((client) => {
    const upstream = connect(server);
    upstream.on('error', () => {}).pipe(client);
    client.on('error', () => {}).on('close', () => upstream.destroy());
    client.on('data', (bytes) => (bytes.includes('look_up') && silences-- > 0 ? clock.endWait() : upstream.write(bytes)));
  });
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  Object.assign(url, { hostname: '127.0.0.1', port: relay.address().port });
  const pool = new Pool({ connectionString: url.href, max: 1 });
  t.after(() => Promise.all([pool.end(), relay.close()]));
  const handler = inboxOn(pool).handler(({ body }, tx) => book(body, tx));
  clock.standStill(t);
  assert.deepEqual(await handler(orders('a'), lambdaContext()), { batchItemFailures: [] });
});

test('a published message has the trace of its own invocation, if these run at once', async () => {
  const inbox = createInbox('traced', shop.pool);
  const queue = 'arn:aws:sqs:eu-central-1:111122223333:traced';
  const handler = inbox.handler(async ({ body }, tx) => void (await inbox.publish(tx, queue, body.id)));
  await Promise.all(['a', 'b'].map((id) => handler(sqsEvent({ id }), { xRayTraceId: `Root=${id}` })));
  const rows = await shop.database.query(`DELETE FROM lambda_inbox.outbox WHERE destination = '${queue}' RETURNING body, trace`);
  assert.deepEqual(rows.map(({ body, trace }) => `${body} ${trace}`).sort(), ['a Root=a', 'b Root=b']);
});

test('a batch of one forwards the raised count by which Lambda stops a loop', async (t) => {
  const inbox = createInbox('looping', shop.pool);
  const queue = 'arn:aws:sqs:eu-central-1:111122223333:looping';
  const single = inbox.handler(async (_, tx) => void (await inbox.publish(tx, queue, 'again')));
  const bulk = inbox.bulkHandler(async (messages, tx) => {
    for (const causedBy of messages) await inbox.publish(tx, queue, 'again', { causedBy });
  });
  t.after(() => delete process.env._X_AMZN_TRACE_ID);
  for (const { name, batch_size: size, record, invocation, published } of require('../../../tests/conformance/traces/lineage.json')) {
    for (const [handler, isInContext] of [[single, false], [single, true], [bulk, false], [bulk, true]]) {
      const event = { Records: Array.from({ length: size }, () => sqsEvent({}).Records[0]) };
      if (record !== null) for (const { attributes } of event.Records) attributes.AWSTraceHeader = record;
      process.env._X_AMZN_TRACE_ID = isInContext ? '' : invocation;
      await handler(event, isInContext ? { xRayTraceId: invocation } : {});
      const rows = await shop.database.query(`DELETE FROM lambda_inbox.outbox WHERE destination = '${queue}' RETURNING trace`);
      assert.deepEqual(rows.map(({ trace }) => trace), Array(size).fill(published), name);
    }
  }
});

test('idempotencyKey can be copied and assigned like the other properties of a message', async () => {
  const seen = [];
  const handler = inboxOn(shop.pool).handler(async (message) => {
    seen.push(message.idempotencyKey);
    message.key.id = 'changed';
    seen.push({ ...message }.idempotencyKey, JSON.parse(JSON.stringify(message)).idempotencyKey, new Proxy(message, {}).idempotencyKey);
    message.idempotencyKey = 'assigned';
    seen.push({ ...message }.idempotencyKey);
  });
  await deliver(handler, orders('a'));
  assert.match(seen[0], /^[\da-f]{8}-[\da-f]{4}-5/);
  assert.deepEqual(seen, [...Array(4).fill(seen[0]), 'assigned']);
});
