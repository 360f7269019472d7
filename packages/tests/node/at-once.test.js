'use strict';

// A handler that runs several things at once on tx commits all of its work, or none.

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { deliver } = require('lambda-inbox/testing');
const { outcomes, shop } = require('./forms');
const { inboxOn, insert, orders } = require('./opened');
const { WATCHED, gate, ignore, refuse, service } = require('./services');

/** Their nested transactions are savepoints that are made by hand. */
const BY_HAND = ['pg', 'kysely'];

for (const name of WATCHED) {
  test(`${name}: queries that still run are awaited, and fail the message if one fails or another starts`, async (t) => {
    const { db, run } = await service(t, name);
    const acts = {
      whole: (tx) => ['x', 'y'].forEach(async (id) => await run(insert(id), tx)),
      fails: (tx) => void run('SELECT 1 / 0', tx).catch(ignore),
      'goes on': (tx) => void run(insert('debit'), tx).then(() => run(insert('credit'), tx)),
    };
    const handler = inboxOn(db).handler(({ body }, tx) => acts[body.id](tx));
    const [, fails, goesOn] = await deliver(handler, orders(...Object.keys(acts)));
    assert.match(fails.reason, /failed after the handler had returned.*division by zero/);
    assert.match(goesOn.reason, /its work on tx went on/);
    assert.deepEqual(await shop.booked(), ['x', 'y']);
  });

  test(`${name}: nested transactions do not undo each other`, async (t) => {
    const { db, run, nest } = await service(t, name);
    const book = (tx, id) => nest(tx, (outer) => nest(outer, (inner) => run(insert(id), inner)).then(id === 'y' ? refuse : ignore));
    const handler = inboxOn(db).handler(async (_, tx) => void (await Promise.allSettled([...'xyz'].map((id) => book(tx, id)))));
    const [{ reason }] = await deliver(handler, orders('a'));
    if (BY_HAND.includes(name)) assert.match(reason, /undone other work/);
    assert.deepEqual(await shop.booked(), BY_HAND.includes(name) ? [] : ['x', 'z'], reason);
  });
}

for (const name of WATCHED.filter((it) => !BY_HAND.includes(it))) {
  test(`${name}: a write beside a nested transaction fails the message only if that rolls back`, async (t) => {
    const { db, run, nest } = await service(t, name);
    const handler = inboxOn(db).handler(async ({ body: { id } }, tx) => {
      const begun = gate();
      const beside = begun.then(() => run(id === 'reads' ? 'SELECT id FROM booking' : insert(id), tx));
      await nest(tx, async () => {
        begun.open();
        await beside.then(id === 'kept' ? ignore : refuse);
      }).catch(ignore);
    });
    assert.deepEqual(outcomes(await deliver(handler, orders('kept', 'undone', 'reads'))), ['processed', 'failed, retried', 'processed']);
    assert.deepEqual(await shop.booked(), ['kept']);
  });
}

// The others refuse it themselves, before we see it.
for (const name of WATCHED.filter((it) => !['pg-promise', 'knex', 'typeorm', 'sequelize'].includes(it))) {
  test(`${name}: a query after the commit is logged, also if its error is caught`, async (t) => {
    const { db, run } = await service(t, name);
    const [later, late] = [gate(), []];
    await deliver(
      inboxOn(db).handler((_, tx) => void late.push(later.then(() => run(insert('late'), tx)))),
      orders('a'),
    );
    later.open();
    await assert.rejects(late[0]);
    assert.match(shop.logged, /HAS NOT RUN/);
  });
}

test('two savepoints of one awaited query do not count as work that runs at once', async () => {
  const handler = inboxOn(shop.pool).handler(async (_, tx) => {
    await tx.query(`SAVEPOINT outer_part; ${insert('kept')}; SAVEPOINT inner_part; ${insert('undone')}`);
    await tx.query('ROLLBACK TO inner_part');
  });
  assert.deepEqual(outcomes(await deliver(handler, orders('a'))), ['processed']);
  assert.deepEqual(await shop.booked(), ['kept']);
});
