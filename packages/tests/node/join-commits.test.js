'use strict';

// With the option join, the code's own COMMIT, its errors and its settings behave as without it. test_transactions.py runs this file.

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { deliver } = require('lambda-inbox/testing');
const { Client, Pool } = require('pg');
const ERRORS = require('../../../tests/conformance/handlers/joined_errors.json');
const LOCK_TIMEOUTS = require('../../../tests/conformance/handlers/joined_lock_timeouts.json');
const { outcomes, shop } = require('./forms');
const { inboxOn, insert, orders, roundTripsOfTen } = require('./opened');
const { JOINING, ignore, refuse, service } = require('./services');

const QUEUE = 'https://sqs.eu-west-1.amazonaws.com/123456789012/next.fifo';
const BOOK_TENANT = "INSERT INTO booking SELECT coalesce(nullif(current_setting('shop.tenant', true), ''), 'none')";
const joined = (db) => inboxOn(db, { join: true });

async function assertProcessed(db, handle, rows) {
  const [{ outcome, reason }] = await deliver(joined(db).handler(handle), orders('a'));
  assert.equal(outcome, 'processed', reason);
  assert.deepEqual(await shop.booked(), rows);
}

test('an error that joining may have caused is not caught', async (t) => {
  const { db, run } = await service(t, 'pg');
  for (const { sqlstate, outcome } of ERRORS) {
    let runs = 0;
    const handler = joined(db).handler(async () => {
      runs += 1;
      await run(insert(sqlstate));
      if (runs === 1) await run(`DO $$ BEGIN RAISE SQLSTATE '${sqlstate}'; END $$`).catch(ignore);
    });
    const [result] = await deliver(handler, orders('a'));
    const rows = (await shop.booked()).filter((row) => row === sqlstate).length;
    const expected = { retry: ['processed', 2, 1], fail: ['failed', 1, 0], catchable: ['processed', 1, 1] }[outcome];
    assert.deepEqual([result.outcome, runs, rows], expected, sqlstate);
    // Work in inbox.outside() is repeated with each retry, so it is no fix for an error that the code can avoid.
    if (['55006', '42P03', '53200'].includes(sqlstate)) assert.doesNotMatch(result.reason, /inbox\.outside/);
  }
});

/** Locks the table `blocked`. New sessions get a short timeout that join cannot see, which stands for the inbox's 5 seconds. */
async function block(t) {
  const other = await shop.pool.connect();
  const [{ name }] = (await other.query('SELECT current_database() AS name')).rows;
  await other.query(`CREATE TABLE blocked (id int); ALTER DATABASE "${name}" SET lock_timeout = '30ms'`);
  await other.query('BEGIN; LOCK blocked');
  t.after(() => other.query(`DROP TABLE blocked; ALTER DATABASE "${name}" RESET lock_timeout; COMMIT`).finally(() => other.release()));
}

async function assertLockTimeout(db, handle, outcome, about) {
  const before = (await shop.booked()).length;
  const [result] = await deliver(joined(db).handler(handle), orders('a'));
  const stored = (await shop.booked()).length - before;
  assert.deepEqual([result.outcome, stored], outcome === 'fail' ? ['failed', 0] : ['processed', 1], `${about}: ${result.reason}`);
  if (outcome === 'fail') assert.match(result.reason, /^Error: with join, .* NOWAIT.* due to lock timeout/, about);
}

test('a caught lock timeout fails the message, unless the code has set it', async (t) => {
  await block(t);
  const { db, run } = await service(t, 'pg');
  for (const { about, connections, overlap, outcome } of LOCK_TIMEOUTS) {
    const handle = async () => {
      await run(insert('order'));
      const held = [];
      for (const statements of connections) {
        const client = await db.connect();
        for (const sql of statements) await client.query(sql).catch(ignore);
        if (overlap) held.push(client);
        else client.release();
      }
      for (const client of held) client.release();
    };
    await assertLockTimeout(db, handle, outcome, about);
  }
});

test('a lock timeout that the code has set ends when the code closes its connection', async (t) => {
  await block(t);
  const { db, run } = await service(t, 'pg');
  const handle = async () => {
    const client = await db.connect();
    await client.query("SET lock_timeout = '20ms'");
    client.release(true);
    await run('INSERT INTO blocked VALUES (1)').catch(ignore);
  };
  await assertLockTimeout(db, handle, 'fail');
});

test("a lock timeout that reaches the inbox is logged with the handler's own error", async (t) => {
  await block(t);
  const { db, run } = await service(t, 'pg');
  const handle = () => run('INSERT INTO blocked VALUES (1)').catch((cause) => Promise.reject(new Error('no points', { cause })));
  const [{ reason }] = await deliver(joined(db).handler(handle), orders('a'));
  assert.match(reason, /^Error: no points; caused by .* lock timeout$/);
});

test("a read beside an open transaction does not have that transaction's own lock timeout", async (t) => {
  await block(t);
  const { db, run, transaction } = await service(t, 'pg');
  const readBeside = async (own) => {
    await run("SET LOCAL lock_timeout = '20ms'", own);
    await run('SELECT * FROM blocked').catch(ignore);
  };
  await assertLockTimeout(db, () => transaction(readBeside), 'fail');
});

for (const name of JOINING) {
  test(`${name}: the code can catch only a lock timeout of its own`, async (t) => {
    await block(t);
    const { joinable, run, transaction } = await service(t, name);
    for (const [setting, outcome] of Object.entries({ 'shop.patience': 'fail', lock_timeout: 'catchable' })) {
      const optionalStep = async (own) => {
        await run(`SET LOCAL ${setting} = '20ms'`, own);
        await run('INSERT INTO blocked VALUES (1)', own);
      };
      await assertLockTimeout(joinable, () => run(insert('order')).then(() => transaction(optionalStep).catch(ignore)), outcome, setting);
    }
  });
}

async function createFamily(t) {
  await shop.pool.query(`
    CREATE SCHEMA "Family"; CREATE TABLE "Family".parent (id int PRIMARY KEY);
    CREATE TABLE "Family".child (parent int CONSTRAINT "has parent" REFERENCES "Family".parent DEFERRABLE INITIALLY DEFERRED)`);
  t.after(() => shop.pool.query('DROP SCHEMA "Family" CASCADE'));
}

const child = (id) => `INSERT INTO "Family".child VALUES (${id})`;
const parent = (id) => `INSERT INTO "Family".parent VALUES (${id})`;

for (const name of JOINING) {
  test(`${name}: a deferred constraint is checked at the code's COMMIT, and stays deferred`, async (t) => {
    await createFamily(t);
    const { db, joinable, run, transaction } = await service(t, name);
    const store = (...statements) =>
      transaction(async (own) => {
        for (const sql of statements) await run(sql, own);
      });
    const inbox = joined(joinable);
    const handler = inbox.handler(async () => {
      await inbox.publish(db, QUEUE, 'sent', { group: 'g' });
      await store(child(1), parent(1), insert('first'));
      await store(child(2), insert('orphan')).catch(() => run(insert('caught')));
      await store(child(3), parent(3), insert('third'));
    });
    assert.deepEqual(outcomes(await deliver(handler, orders('a'))), ['processed']);
    assert.deepEqual(await shop.booked(), ['caught', 'first', 'third']);
  });
}

test('the trigger of a stack test waits for the real COMMIT', async (t) => {
  await shop.pool.query(`
    CREATE FUNCTION fail_commit_1() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE 'on purpose'; END$$;
    CREATE CONSTRAINT TRIGGER fail_commit_1 AFTER INSERT ON lambda_inbox.inbox INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION fail_commit_1()`);
  t.after(() => shop.pool.query('DROP FUNCTION fail_commit_1 CASCADE'));
  const { joinable, run, transaction } = await service(t, 'pg');
  const committed = [];
  const handler = joined(joinable).handler(async () => {
    for (const id of ['first', 'second']) {
      await transaction((own) => run(insert(id), own));
      committed.push(id);
    }
  });
  assert.deepEqual(outcomes(await deliver(handler, orders('a'))), ['failed, retried']);
  assert.deepEqual([committed, await shop.booked()], [['first', 'second'], []]);
});

test("the rows of tx may be incomplete at the code's COMMIT", async (t) => {
  await createFamily(t);
  const { db, run, transaction } = await service(t, 'pg');
  const handle = async (_, tx) => {
    await tx.query(child(1));
    await transaction((own) => run(insert('own'), own));
    await tx.query(parent(1));
  };
  await assertProcessed(db, handle, ['own']);
});

test("the incomplete row of a statement in autocommit does not fail another transaction's COMMIT", async (t) => {
  await createFamily(t);
  const { db, run, transaction } = await service(t, 'pg');
  const handle = async () => {
    await run(child(1));
    await transaction((own) => run(insert('own'), own)).catch(ignore);
    await run(parent(1));
  };
  await assertProcessed(db, handle, ['own']);
});

test('without deferred constraints, a transaction and a plain SET take no more round trips than their savepoints', async (t) => {
  const { db, run, transaction } = await service(t, 'pg');
  const { mock } = t.mock.method(Client.prototype, 'query');
  let sent;
  const handle = async () => {
    mock.resetCalls();
    await transaction((own) => run(insert('a'), own));
    await run("SET shop.tenant = 'x'");
    sent = mock.calls.map(({ arguments: [sql] }) => sql);
  };
  await assertProcessed(db, handle, ['a']);
  assert.deepEqual(
    sent.map((sql) => /\w+/.exec(sql)[0]),
    // The RELEASE of the code's COMMIT goes with the next savepoint.
    ['SAVEPOINT', 'INSERT', 'RELEASE', 'SET'],
  );
});

for (const name of JOINING) {
  test(`ten messages of ${name} take 21 round trips with one joined statement or transaction each`, async (t) => {
    const { joinable, run, transaction } = await service(t, name);
    const inbox = joined(joinable);
    const withStatement = inbox.handler(({ body }) => run(insert(body.id)).then(ignore));
    const withTransaction = inbox.handler(({ body }) => transaction((own) => run(insert(body.id), own)).then(ignore));
    assert.deepEqual([await roundTripsOfTen(withTransaction), await roundTripsOfTen(withStatement)], [21, 21]);
    assert.equal((await shop.booked()).length, 22);
  });
}

test('a joined handler that begins on tx writes in the top-level transaction, and ten messages take 21 round trips', async (t) => {
  const { db } = await service(t, 'pg');
  const sql = "INSERT INTO booking VALUES ('top') RETURNING xmin = xid(pg_current_xact_id()) AS is_top";
  const inbox = joined(db);
  // After this message, the next claim brings a savepoint.
  await deliver(
    inbox.handler(() => db.query('SELECT 1').then(ignore)),
    orders('joined'),
  );
  const handler = inbox.handler(async (_, tx) => assert.deepEqual((await tx.query(sql)).rows, [{ is_top: true }]));
  assert.equal(await roundTripsOfTen(handler), 21);
  assert.equal((await shop.booked()).length, 11);
});

test('a first transaction that has ignored an error rolls back at its COMMIT, and the next one commits', async (t) => {
  const { db, run, transaction } = await service(t, 'pg');
  const handle = async () => {
    await transaction((own) => run(insert('undone'), own).then(() => run('SELECT 1 / 0', own).catch(ignore)));
    await transaction((own) => run(insert('kept'), own));
    await transaction((own) => run(insert('undone'), own).then(refuse)).catch(ignore);
  };
  // The second message's first savepoint comes with its claim.
  assert.deepEqual(outcomes(await deliver(joined(db).handler(handle), orders('a', 'b'))), ['processed', 'processed']);
  assert.deepEqual(await shop.booked(), ['kept', 'kept']);
});

test('a rollback of the code fails the message if the code has released our savepoint', async (t) => {
  const { db, run, transaction } = await service(t, 'pg');
  const handler = joined(db).handler(async (_, tx) => {
    await tx.query(`${insert('on tx')}; SAVEPOINT early`);
    // This also releases the savepoint that stands for the transaction.
    await transaction((own) => run('RELEASE early', own).then(refuse)).catch(ignore);
    await run(insert('after'));
  });
  assert.deepEqual(outcomes(await deliver(handler, orders('a'))), ['failed, retried']);
  assert.deepEqual(await shop.booked(), []);
});

test('the mode of a read-only transaction ends with its COMMIT', async (t) => {
  const { db } = await service(t, 'typeorm');
  db.subscribers.push({
    beforeTransactionCommit: ({ queryRunner }) => queryRunner.data.isMessage && queryRunner.query(insert('listener')),
  });
  const handle = async (_, tx) => {
    tx.queryRunner.data.isMessage = true;
    await db.transaction((own) => own.query('SET TRANSACTION READ ONLY').then(() => own.query('SELECT 1')));
  };
  await assertProcessed(db, handle, ['listener']);
});

const LOCAL_SETTINGS = {
  'parameters with casts': [
    false,
    "SELECT pg_catalog.set_config($2::text, lower(concat($1::text, '')), CAST($3 AS boolean))",
    ['X', 'shop.tenant', true],
  ],
  'a comment before SET': [false, "/* set local other */ SET LOCAL shop.tenant = 'x'"],
  'a row of settings': [
    true,
    'SELECT set_config(name, value, true) FROM json_to_recordset($1) AS s (name text, value text)',
    ['[{"name":"shop.tenant","value":"x","note":"private.word"}]'],
  ],
  'a prefix': [true, "SELECT set_config('shop.' || $1, $2, true)", ['tenant', 'x']],
};

for (const [what, [warns, ...query]] of Object.entries(LOCAL_SETTINGS)) {
  test(`a local setting ends at the code's COMMIT: ${what}`, async (t) => {
    const { db, run, transaction } = await service(t, 'pg');
    const { mock } = t.mock.method(Client.prototype, 'query');
    const handle = () => transaction((own) => own.query(...query).then(() => own.query(BOOK_TENANT))).then(() => run(BOOK_TENANT));
    await assertProcessed(db, handle, ['none', 'x']);
    assert.equal(/the name in a call of set_config cannot be read/.test(shop.logged), warns);
    assert.doesNotMatch(mock.calls.map(({ arguments: [sent] }) => sent.text ?? sent).join(), /private\.word/);
  });
}

test("a query's values are read when it is called", async (t) => {
  const { db } = await service(t, 'pg');
  const handle = async () => {
    const client = await db.connect();
    const values = [['kept'], { state: 'kept' }, Buffer.from('kept'), new Date(2001, 1, 1)];
    const text =
      "INSERT INTO booking VALUES (concat_ws(' ', ($1::text[])[1], $2::json ->> 'state', encode($3, 'escape'), extract(year FROM $4::date)))";
    const sent = client.query({ text, values });
    values[0].pop();
    values[1].state = 'changed';
    values[2].fill('x');
    values[3].setFullYear(1999);
    await sent.finally(client.release);
  };
  await assertProcessed(db, handle, ['kept kept kept 2001']);
});

for (const name of JOINING) {
  test(`${name}: a plain SET that the code has committed survives the message's rollback`, async (t) => {
    const { joinable, run, transaction } = await service(t, name, 1);
    const handler = joined(joinable).handler(async ({ body }) => {
      if (body.id === 'b') return void (await run(BOOK_TENANT));
      await run("SET shop.tenant = 'first'");
      await transaction((own) => run("SELECT set_config('shop.tenant', 'committed', false)", own));
      await transaction((own) => run("SET shop.tenant = 'undone'", own).then(refuse));
    });
    assert.deepEqual(outcomes(await deliver(handler, orders('bad', 'b'))), ['failed, retried', 'processed']);
    assert.deepEqual(await shop.booked(), ['committed']);
  });
}

const CLEANUPS = {
  'a RESET after a deadlock': async ({ db }) => {
    const client = await db.connect();
    await client.query("SET shop.tenant = 'x'");
    await client
      .query("DO $$ BEGIN RAISE SQLSTATE '40P01'; END $$")
      .finally(() => client.query('RESET shop.tenant').finally(client.release));
  },
  'a RESET after an error of tx': ({ run }, tx) =>
    run("SET shop.tenant = 'x'").then(() => tx.query('SELECT 1 / 0').finally(() => run('RESET ALL'))),
  'a ROLLBACK TO': ({ transaction }) => transaction((own) => own.query("SAVEPOINT a; SET shop.tenant = 'x'; ROLLBACK TO a")).then(refuse),
  'a connection that is never released': ({ db }) => db.connect().then((client) => client.query("SET shop.tenant = 'x'").then(refuse)),
  'a role that cannot use the inbox': ({ run }) => run("SET shop.tenant = 'x'; SET ROLE pg_monitor").then(refuse),
};

for (const [what, fail] of Object.entries(CLEANUPS)) {
  test(`a failed message's SET does not reach the next one, given ${what}`, async (t) => {
    const client = await service(t, 'pg', 1);
    const handler = joined(client.db).handler(
      async ({ body }, tx) => void (await (body.id === 'bad' ? fail(client, tx) : client.run(BOOK_TENANT))),
    );
    assert.deepEqual(outcomes(await deliver(handler, orders('bad', 'b'))), ['failed, retried', 'processed']);
    assert.deepEqual(await shop.booked(), ['none']);
  });
}

test('a statement that sets and writes is not repeated after the rollback', async (t) => {
  const { db, run } = await service(t, 'pg', 1);
  const handler = joined(db).handler(({ body }) =>
    body.id === 'bad' ? run("INSERT INTO booking SELECT set_config('shop.tenant', 'x', false)").then(refuse) : run(insert('b')),
  );
  await deliver(handler, orders('bad', 'b'));
  assert.deepEqual(await shop.booked(), ['b']);
});

for (const [what, options, closes] of [
  ['that the code closes', {}, true],
  ['that the pool uses only once', { maxUses: 1 }, false],
]) {
  test(`a plain SET ends with a connection ${what}`, async (t) => {
    const db = new Pool({ connectionString: shop.database.url, ...options });
    t.after(() => db.end());
    db.on('connect', (client) => client.query("SET shop.tenant = 'initial'"));
    const handle = async () => {
      const client = await db.connect();
      await client.query(`SET shop.tenant = 'own'; ${BOOK_TENANT}`);
      client.release(closes);
      await db.query(BOOK_TENANT);
    };
    await assertProcessed(db, handle, ['initial', 'own']);
  });
}

test('ON COMMIT DELETE ROWS fails the message only if a later transaction would see the rows', async (t) => {
  const { db, transaction } = await service(t, 'pg', 1);
  const stage = (id, last = '') => `
    CREATE TEMP TABLE IF NOT EXISTS "Incoming" (id text) ON COMMIT DELETE ROWS;
    INSERT INTO "Incoming" VALUES ('${id}'); INSERT INTO booking SELECT * FROM "Incoming"; ${last}`;
  const PROGRAMS = {
    once: [stage('once')],
    emptied: [stage('emptied 1', 'DELETE FROM "Incoming" WHERE id IS NOT NULL'), stage('emptied 2')],
    twice: [stage('twice 1'), stage('twice 2')],
  };
  const handler = joined(db).handler(async ({ body }) => {
    for (const sql of PROGRAMS[body.id]) await transaction((own) => own.query(sql)).catch(ignore);
  });
  const results = await deliver(handler, orders(...Object.keys(PROGRAMS)));
  assert.match(results[2].reason, /incoming has ON COMMIT DELETE ROWS/);
  assert.deepEqual(await shop.booked(), ['emptied 1', 'emptied 2', 'once']);
});

test("only a name in a table's place makes a read wait for the open transaction", async (t) => {
  const { db, run, transaction } = await service(t, 'pg');
  const count = async (sql) => (await db.query(sql)).rowCount;
  const counts = [];
  const handle = async () => {
    let waiting;
    await transaction(async (own) => {
      await run(insert('undone'), own);
      counts.push(await count("SELECT booking, 1 FROM (VALUES ('x')) AS other (booking) WHERE booking <> '' ORDER BY 2, booking"));
      waiting = [
        'SELECT FROM (SELECT) AS one, public.booking',
        'SELECT FROM (SELECT) AS one JOIN ONLY "booking" ON true',
        'SELECT WHERE EXISTS (TABLE booking)',
        'SELECT FROM (booking CROSS JOIN (SELECT) AS one)',
      ].map(count);
      for (let trips = 0; trips < 3; trips += 1) await own.query('SELECT 1');
      await refuse();
    }).catch(ignore);
    counts.push(...(await Promise.all(waiting)));
  };
  await assertProcessed(db, handle, []);
  assert.deepEqual(counts, [1, 0, 0, 0, 0]);
});
