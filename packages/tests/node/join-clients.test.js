'use strict';

// The option join with setups that only one client has. test_transactions.py runs this file.

const assert = require('node:assert/strict');
const { AsyncLocalStorage, AsyncResource } = require('node:async_hooks');
const { test } = require('node:test');
const { deliver, deliverWithFailure } = require('lambda-inbox/testing');
const { outcomes, shop } = require('./forms');
const { inboxOn, insert, open, orders } = require('./opened');
const { PrismaClient, PrismaPg } = require('./prisma');
const { ignore, refuse, service } = require('./services');

const QUEUE = 'https://sqs.eu-west-1.amazonaws.com/123456789012/next';
const joined = (db) => inboxOn(db, { join: true });

const PRISMA_SETUPS = {
  'with a Pool': async (t) => (await service(t, 'prisma', 1)).db,
  'with a pool of its own': async (t) => (await open(t, 'prisma', 1)).db,
  'that has already connected, and has an extension': async (t) => {
    const { db } = await open(t, 'prisma', 1);
    await db.$queryRaw`SELECT 1`;
    return db.$extends({ query: { $allOperations: ({ args, query }) => query(args) } });
  },
};

for (const [what, connect] of Object.entries(PRISMA_SETUPS)) {
  test(`a PrismaClient ${what} joins, also after $disconnect`, async (t) => {
    const db = await connect(t);
    const inbox = joined(db);
    const handler = inbox.handler(async ({ body: { id } }, tx) => {
      await db.$executeRawUnsafe(insert(`${id} client`));
      await db.$transaction((own) => own.$executeRawUnsafe(insert(`${id} own`)));
      await tx.$executeRawUnsafe(insert(`${id} tx`));
      await inbox.publish(tx, QUEUE, id);
    });
    for (const id of ['a', 'b']) {
      assert.deepEqual(outcomes(await deliverWithFailure(handler, orders(id))), ['failed, retried', 'processed']);
      await db.$disconnect();
    }
    assert.deepEqual(await shop.booked(), ['a client', 'a own', 'a tx', 'b client', 'b own', 'b tx']);
    await db.$transaction((own) => inbox.publish(own, QUEUE, 'outside of a handler'));
    assert.equal((await shop.pool.query('DELETE FROM lambda_inbox.outbox')).rowCount, 3);
    await assert.rejects(inbox.publish(db, QUEUE, 'no transaction'), /takes the transaction first/);
  });
}

test('a PrismaClient that cannot join is refused at startup', () => {
  // The native engine is a download, so this client only has its name.
  const native = new PrismaClient({ adapter: new PrismaPg({}) });
  native._engine.name = 'LibraryEngine';
  assert.throws(() => joined(native), /native query engine.*engineType = "client"/);
  inboxOn(native);
  const other = new PrismaClient({ adapter: Object.assign(new PrismaPg({}), { adapterName: '@prisma/adapter-neon' }) });
  assert.throws(() => joined(other), /join needs node-postgres.*PrismaPg/);
});

test('with a bare pool, a write without a context gets one warning, and is not refused', async (t) => {
  const { db, run } = await service(t, 'pg');
  const withoutContext = AsyncResource.bind(run);
  const inbox = joined(db);
  const handler = inbox.handler(async ({ body: { id } }) => {
    await withoutContext('SELECT 1');
    await inbox.outside(() => run(insert('outside')));
    assert.doesNotMatch(id === 'a' ? shop.logged : '', /no asynchronous context/);
    await withoutContext(insert(id));
  });
  assert.deepEqual(outcomes(await deliver(handler, orders('a', 'b'))), ['processed', 'processed']);
  assert.equal(shop.logged.match(/\(INSERT booking\) has no asynchronous context.*Prisma 5 and 6/g).length, 1);
  assert.deepEqual(await shop.booked(), ['a', 'b', 'outside', 'outside']);
});

async function sequelizeWithCls(t) {
  const { db } = await open(t, 'sequelize');
  const store = new AsyncLocalStorage();
  const run = (work) => store.run(new Map(store.getStore()), work);
  db.Sequelize.useCLS({
    run,
    bind: ignore,
    get: (key) => store.getStore()?.get(key),
    set: (key, value) => store.getStore().set(key, value),
  });
  t.after(() => delete db.Sequelize._cls);
  return db;
}

test('Sequelize with CLS can catch an error, and its own transactions still collect their queries', async (t) => {
  const db = await sequelizeWithCls(t);
  const handler = joined(db).handler(async () => {
    await db.query('SELECT 1 / 0').catch(() => db.query(insert('caught')));
    await db.transaction(() => db.query(insert('undone')).then(refuse)).catch(ignore);
    await db.transaction(() => db.query(insert('own')));
  });
  assert.deepEqual(outcomes(await deliverWithFailure(handler, orders('a'))), ['failed, retried', 'processed']);
  assert.deepEqual(await shop.booked(), ['caught', 'own']);
});

test("with CLS, a model's hook still finds the message's transaction", async (t) => {
  const db = await sequelizeWithCls(t);
  const Booking = db.define('booking', { id: { type: db.Sequelize.TEXT, primaryKey: true } }, { tableName: 'booking', timestamps: false });
  let mails = 0;
  Booking.afterCreate((_, { transaction }) => void transaction.afterCommit(() => (mails += 1)));
  const handler = joined(db).handler(async () => {
    await Booking.create({ id: 'created' });
    await Booking.findOrCreate({ where: { id: 'found' }, hooks: false });
  });
  assert.deepEqual(outcomes(await deliverWithFailure(handler, orders('a'))), ['failed, retried', 'processed']);
  assert.deepEqual([mails, await shop.booked()], [1, ['created', 'found']]);
});

for (const join of [true, false]) {
  test(`with CLS and join ${join}, a write in inbox.outside survives the rollback`, async (t) => {
    const db = await sequelizeWithCls(t);
    const inbox = inboxOn(db, { join });
    const handler = inbox.handler(async () => {
      await inbox.outside(() => db.query(insert('note')));
      await db.query(insert('undone')).then(refuse);
    });
    assert.match((await deliver(handler, orders('a')))[0].reason, /sold out/);
    assert.deepEqual(await shop.booked(), ['note']);
  });
}

test('a service may initialize TypeORM in its first message, but not twice', async (t) => {
  const source = new (require('typeorm').DataSource)({ type: 'postgres', url: shop.database.url });
  t.after(() => source.destroy());
  let initialized;
  const handler = joined(source).handler(async ({ body }) => (await (initialized ??= source.initialize())).query(insert(body.id)));
  assert.deepEqual(outcomes(await deliver(handler, orders('a', 'b'))), ['processed', 'processed']);
  assert.deepEqual(await shop.booked(), ['a', 'b']);
  await assert.rejects(source.initialize(), { name: 'CannotConnectAlreadyConnectedError' });
});
