'use strict';

const { watchCheckouts } = require('../checkout');
const { levelOf } = require('../isolation');
const { atCheckout, fenced, lendToOrm } = require('../lend');
const { hold } = require('../node-postgres');
const { runOn } = require('../run');
const { isOverridden, wrap } = require('../wrap');

/** @import { Client } from '../driver.js' */
/** @import { Nesting, WatchNested } from '../nested.js' */

/** The handlers' transactions, and those within them. @type {WeakMap<object, Nesting>} */
const nestings = new WeakMap();

/** @type {(db: any) => Client} */
function sequelize(db) {
  wrap(db, 'transaction', (begin, args) => {
    const nesting = args[1] && nestings.get(args[0]?.transaction);
    return nesting ? nesting.queries.nest(() => begin(...args)) : begin(...args);
  });
  const adapter = fenced(
    {
      async transaction(work) {
        /** @type {(() => unknown)[]} */
        const hooks = [];
        await db.transaction((/** @type {any} */ tx) => work(tx._afterCommitHooks ? withHooks(tx, hooks) : tx));
        for (const hook of hooks) await hook();
      },
      // It logs each query by default, and ours can have a message's body.
      query: (sql, transaction = null) => db.query(sql, { transaction, logging: false, useMaster: true }),
    },
    (tx) => (tx.finished ? undefined : tx.connection),
  );
  if (!db.Sequelize?.Transaction?.prototype.forceCleanup || db.options.native) return { ...adapter, watchNested };
  const level = levelOf(db.options.isolationLevel);
  const lend = lendToOrm((client, work, hooks) => {
    const begin = () =>
      db.transaction((/** @type {any} */ tx) => work(tx.connection === client ? withHooks(withoutRelease(tx), hooks) : tx));
    return atCheckout(db.connectionManager, 'getConnection', async () => client, begin);
  }, level);
  const pool = () => db.connectionManager.pool.write ?? db.connectionManager.pool;
  const checkouts = () => [{ owner: db.connectionManager.pool, take: 'acquire', giveBack: ['release', 'destroy'] }];
  // Sequelize's recipe for Lambda makes a new pool in the handler.
  wrap(db.connectionManager, 'initPools', (init, _, manager) => {
    const rules = runOn(manager.pool)?.rules;
    init();
    rules?.watched.push(...watchCheckouts(checkouts(), rules.joins));
  });
  return {
    query: adapter.query,
    adapter,
    watchNested,
    level,
    checkouts,
    needsItBack: () => isOverridden(db, 'transaction') || db.hasHook('afterPoolAcquire'),
    size: pool().maxSize ?? Infinity,
    idle: () => pool().available,
    async connect() {
      const manager = db.connectionManager;
      const client = await manager.getConnection({});
      return hold(client, (closes) => (closes ? manager.destroyConnection(client) : manager.releaseConnection(client)), lend);
    },
  };
}

/** @type {WatchNested} */
function watchNested(tx, nesting) {
  nestings.set(tx, nesting);
  return onNested(tx, (nested) => {
    nestings.set(nested, nesting);
    nesting.note(nested.options.isolationLevel);
  });
}

/** @param {any} tx */
function withoutRelease(tx) {
  // We give the connection back ourselves. After a failure CLS keeps the transaction, so that it refuses the handler's late queries.
  tx.cleanup = () => tx.finished === 'commit' && tx._clearCls();
  tx.forceCleanup = () => {};
  return tx;
}

/**
 * Sequelize would also run its hooks after a COMMIT that has failed, and at the end of a nested transaction.
 * @type {(tx: any, hooks: (() => unknown)[]) => any}
 */
function withHooks(tx, hooks) {
  tx.afterCommit = (/** @type {Function} */ hook) => void hooks.push(hook.bind(tx, tx));
  // A wrapper of `transaction` may have added some.
  tx._afterCommitHooks.splice(0).forEach(tx.afterCommit);
  return onNested(tx, (nested) => {
    const atItsEnd = nested.afterCommit.bind(nested);
    nested.afterCommit = (/** @type {Function} */ hook) => atItsEnd(() => nested.parent.afterCommit(hook.bind(nested, nested)));
  });
}

/**
 * Calls `listener` for each nested transaction, at any depth. Each adds itself to its parent's savepoints.
 * @type {(tx: any, listener: (nested: any) => void) => any}
 */
function onNested(tx, listener) {
  if (!tx.savepoints) return tx;
  const push = tx.savepoints.push.bind(tx.savepoints);
  tx.savepoints.push = (/** @type {any} */ nested) => {
    listener(nested);
    return push(onNested(nested, listener));
  };
  return tx;
}

module.exports = { sequelize };
