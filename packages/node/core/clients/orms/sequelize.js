'use strict';

const { watchCheckouts } = require('../checkout');
const { levelOf } = require('../isolation');
const { atCheckout, fenced, lendToOrm } = require('../lend');
const { hold } = require('../node-postgres');
const { patchSequelize } = require('../patches');
const { runOn } = require('../run');
const { isOverridden } = require('../wrap');
const { hookOf, runHook } = require('./sequelize-hooks');

/** @import { Client } from '../driver.js' */
/** @import { Hook } from '../hooks.js' */
/** @import { Nesting, WatchNested } from '../nested.js' */

/** The handlers' transactions, and those within them. @type {WeakMap<object, Nesting>} */
const nestings = new WeakMap();

/** @type {(db: any) => Client} */
function sequelize(db) {
  // From version 7 on, the client itself has the pool.
  const checkouts = () => [{ owner: db.pool ?? db.connectionManager.pool, take: 'acquire', giveBack: ['release', 'destroy'] }];
  patchSequelize(db, {
    transaction(begin, args) {
      const hook = hookOf(args[0]?.transaction);
      if (hook) return hook.begin(begin, args[0], args[1]);
      const nesting = args[1] && nestings.get(args[0]?.transaction);
      return nesting ? nesting.queries.nest(() => begin(...args)) : begin(...args);
    },
    // Sequelize's recipe for Lambda makes a new pool in the handler.
    initPools(init, _, manager) {
      const rules = runOn(manager.pool)?.rules;
      init();
      rules?.watched.push(...watchCheckouts(checkouts(), rules.joins));
    },
  });
  const adapter = fenced(
    {
      transaction: (work, _, hooks = []) => db.transaction((/** @type {any} */ tx) => work(withHooks(tx, hooks))),
      // It logs each query by default, and ours can have a message's body.
      query: (sql, transaction = null) => db.query(sql, { transaction, logging: false, useMaster: true }),
    },
    (tx) => (tx.finished ? undefined : tx.connection),
  );
  /** With CLS, Sequelize adds the caller's transaction to each query. @type {<T>(work: () => T) => T} */
  const withoutImplicitTx = (work) => {
    const namespace = db.Sequelize?._cls;
    if (!namespace) return work();
    return db.Sequelize._clsRun(() => {
      namespace.set('transaction', null);
      return work();
    });
  };
  if (!db.Sequelize?.Transaction?.prototype.forceCleanup || db.options.native) {
    const name = `Sequelize ${(db.Sequelize ?? db.constructor).version}${db.options.native ? ' with pg-native' : ''}`;
    return { ...adapter, name, watchNested, withoutImplicitTx, watch: () => watchCheckouts(checkouts(), false) };
  }
  const level = levelOf(db.options.isolationLevel);
  const lend = lendToOrm((client, work, { hooks }) => {
    const begin = () =>
      db.transaction((/** @type {any} */ tx) => work(tx.connection === client ? withHooks(withoutRelease(tx), hooks) : tx));
    return atCheckout(db.connectionManager, 'getConnection', async () => client, begin);
  }, level);
  const pool = () => db.connectionManager.pool.write ?? db.connectionManager.pool;
  return {
    query: adapter.query,
    adapter,
    watchNested,
    hasImplicitTx: () => Boolean(db.Sequelize._cls),
    withoutImplicitTx,
    level,
    checkouts,
    needsItBack: () => isOverridden(db, 'transaction') || db.hasHook('afterPoolAcquire'),
    size: pool().maxSize ?? Infinity,
    idle: () => pool().available,
    async connect() {
      const manager = db.connectionManager;
      const client = await manager.getConnection({});
      /** @param {boolean} closes */
      const giveBack = (closes) => (closes ? manager.destroyConnection(client) : manager.releaseConnection(client));
      return hold(client, giveBack, lend, pool().maxUsesPerResource);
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
 * @type {(tx: any, hooks: Hook[]) => any}
 */
function withHooks(tx, hooks) {
  tx.afterCommit = (/** @type {Function} */ hook) => {
    hooks.push((queries) => runHook(tx, hook, queries));
    return tx;
  };
  // A wrapper of `transaction` may have added some.
  tx._afterCommitHooks?.splice(0).forEach(tx.afterCommit);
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
