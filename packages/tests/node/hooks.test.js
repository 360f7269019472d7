'use strict';

// An after-commit hook may write through `tx`. test_transactions.py runs this file.

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { deliver } = require('lambda-inbox/testing');
const { outcomes, shop } = require('./forms');
const { inboxOn, insert, open, orders } = require('./opened');

/** Each returns a function that runs a nested transaction, whose commit calls `hook`. */
const NESTS = {
  sequelize: (db) => (tx, hook) => db.transaction({ transaction: tx }, async (nested) => void nested.afterCommit(hook)),
  typeorm(db) {
    db.subscribers.push({ afterTransactionCommit: ({ queryRunner }) => queryRunner.data.hooks?.pop()?.() });
    return (tx, hook) => tx.transaction(async () => void (tx.queryRunner.data.hooks = [hook]));
  },
};

/** With this wrapper, the ORM does not take our connection, and runs its own transaction. */
function delayTransactions(db) {
  const original = db.transaction.bind(db);
  db.transaction = (...args) => Promise.resolve().then(() => original(...args));
}

const PATHS = { 'on our connection': () => {}, 'on its own connection': delayTransactions };
const openClaims = 'SELECT count(backend_xid)::int AS count FROM pg_stat_activity WHERE datname = current_database()';

for (const [name, nestsOf] of Object.entries(NESTS)) {
  for (const [path, prepare] of Object.entries(PATHS)) {
    test(`${name} ${path}: a hook's write through tx is stored once after the COMMIT, with a pool of one`, async (t) => {
      const { db, run } = await open(t, name, 1);
      const nestWithHook = nestsOf(db);
      prepare(db);
      const seen = [];
      const handler = inboxOn(db).handler(async ({ body: { id } }, tx) => {
        seen.push(`${id} begins after ${await shop.booked()}`);
        await run(tx, insert(id));
        await nestWithHook(tx, async () => {
          await run(tx, insert(`${id}-tx`));
          await run(db, insert(`${id}-db`));
        });
        if (id === 'b') throw new Error('it is not valid');
      });
      assert.deepEqual(outcomes(await deliver(handler, orders('a', 'b', 'c'))), ['processed', 'failed, retried', 'processed']);
      assert.deepEqual(seen, ['a begins after ', 'b begins after a,a-db,a-tx', 'c begins after a,a-db,a-tx']);
      assert.deepEqual(await shop.booked(), ['a', 'a-db', 'a-tx', 'c', 'c-db', 'c-tx']);
      assert.equal(shop.logged.match(/hook writes through tx.*a crash can lose it/g).length, 1);
      assert.doesNotMatch(shop.logged, /hook after the commit has failed/);
    });
  }

  test(`${name}: a hook may nest transactions, survive an error and leave a query unawaited, and tx ends with it`, async (t) => {
    const { db, run, nest } = await open(t, name, 1);
    const nestWithHook = nestsOf(db);
    let kept;
    const handler = inboxOn(db).handler(async (_, tx) => {
      kept = tx;
      await nestWithHook(tx, async () => {
        await assert.rejects(run(tx, 'SELECT 1 / 0'));
        await nest(tx, (inner) => run(inner, insert('nested')));
        await assert.rejects(nest(tx, (inner) => run(inner, insert('undone')).then(() => run(inner, 'SELECT 1 / 0'))));
        run(tx, insert('unawaited'));
      });
    });
    await deliver(handler, orders('a'));
    assert.doesNotMatch(shop.logged, /has failed/);
    assert.deepEqual(await shop.booked(), ['nested', 'unawaited']);
    assert.deepEqual(await shop.database.query(openClaims), [{ count: 0 }]);
    await assert.rejects(run(kept, insert('late')));
  });

  test(`${name}: a hook's nested transaction commits at its end, so the hook may go on with a pool of one`, async (t) => {
    const { db, run, nest } = await open(t, name, 1);
    const nestWithHook = nestsOf(db);
    const handler = inboxOn(db).handler((_, tx) =>
      nestWithHook(tx, async () => {
        await nest(tx, (inner) => run(inner, insert('inner')).then(() => run(tx, insert('outer'))));
        await run(db, insert('db'));
        await run(tx, 'SELECT 1 / 0').catch(() => {});
      }),
    );
    await deliver(handler, orders('a'));
    assert.deepEqual(await shop.booked(), ['db', 'inner', 'outer']);
    assert.match(shop.logged, /a crash can lose it/);
  });

  test(`${name}: with join, a hook's write through tx is stored too`, async (t) => {
    const { db, run } = await open(t, name, 1);
    const nestWithHook = nestsOf(db);
    await deliver(
      inboxOn(db, { join: true }).handler((_, tx) => nestWithHook(tx, () => run(tx, insert('hook')))),
      orders('a'),
    );
    assert.deepEqual(await shop.booked(), ['hook']);
  });
}

test('a savepoint that a hook of Sequelize never commits is stored', async (t) => {
  const { db, run } = await open(t, 'sequelize', 1);
  const hook = async (tx) => void (await run(await db.transaction({ transaction: tx }), insert('hook')));
  await deliver(
    inboxOn(db).handler((_, tx) => void tx.afterCommit(hook)),
    orders('a'),
  );
  assert.deepEqual(await shop.booked(), ['hook']);
});

test("one subscriber of TypeORM that fails does not cost another's write", async (t) => {
  const { db } = await open(t, 'typeorm', 1);
  db.subscribers.push(
    { afterTransactionCommit: ({ manager }) => shop.booked().then(() => manager.query(insert('hook'))) },
    { afterTransactionCommit: () => Promise.reject(new Error('the mail was not sent')) },
  );
  await deliver(
    inboxOn(db).handler(() => {}),
    orders('a'),
  );
  assert.deepEqual(await shop.booked(), ['hook']);
  assert.match(shop.logged, /hook after the commit has failed.*the mail was not sent/s);
});

test("Sequelize's findOrCreate in a hook commits at once", async (t) => {
  const { db, run } = await open(t, 'sequelize', 1);
  const Booking = db.define('booking', { id: { type: 'text', primaryKey: true } }, { tableName: 'booking', timestamps: false });
  const hook = async (transaction) => {
    await Booking.findOrCreate({ where: { id: 'found' }, transaction });
    await run(db, insert('db'));
    throw new Error('the mail was not sent');
  };
  await deliver(
    inboxOn(db).handler((_, tx) => void tx.afterCommit(hook)),
    orders('a'),
  );
  assert.deepEqual(await shop.booked(), ['db', 'found']);
});

const BEGINS = {
  sequelize: (db, tx) => db.transaction({ transaction: tx }),
  typeorm: (_, tx) => tx.queryRunner.startTransaction().then(() => tx),
};

for (const [name, begin] of Object.entries(BEGINS)) {
  test(`${name}: a transaction that a hook leaves open after an error is rolled back, and that is logged`, async (t) => {
    const { db, run } = await open(t, name, 1);
    const nestWithHook = NESTS[name](db);
    const handler = inboxOn(db).handler(({ body }, tx) =>
      nestWithHook(tx, async () => {
        const own = await begin(db, tx);
        await run(own, insert('half'));
        if (body.id === 'throws') throw new Error('the second half is missing');
        await run(own, 'SELECT 1 / 0').catch(() => {});
      }),
    );
    assert.deepEqual(outcomes(await deliver(handler, orders('throws', 'swallows'))), ['processed', 'processed']);
    assert.deepEqual([await shop.booked(), shop.logged.match(/hook after the commit has failed/g).length], [[], 2]);
  });
}
