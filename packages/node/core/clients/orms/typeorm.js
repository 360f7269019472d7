'use strict';

const { ofPool } = require('../checkout');
const { levelOf } = require('../isolation');
const { both, watching } = require('../nested');
const { atCheckout, fenced, lendToOrm } = require('../lend');
const { hasListeners, hold } = require('../node-postgres');

/** @import { Client } from '../driver.js' */

/** @type {(source: any) => Client} */
function typeorm(source) {
  /** @type {Promise<unknown> | undefined} */
  let initializing;
  // A function in CommonJS cannot await this at its start.
  const ready = async () => {
    if (!source.isInitialized) await (initializing ??= source.initialize().finally(() => (initializing = undefined)));
    return source;
  };
  /** @param {unknown[]} args */
  const levelIn = ([level]) => typeof level === 'string' && level;
  const watchNested = both(
    watching('transaction', levelIn),
    watching('startTransaction', levelIn, (tx) => tx.queryRunner),
  );
  const adapter = fenced(
    {
      transaction: async (work) => (await ready()).transaction((/** @type {any} */ tx) => work(tx).catch((error) => close(tx, error))),
      query: async (sql, tx) => (tx ?? (await ready())).query(sql),
    },
    (tx) => tx.queryRunner.databaseConnection,
  );
  if (source.options?.type !== 'postgres' || !source.driver?.obtainMasterConnection) return { ...adapter, watchNested };
  const level = levelOf(source.options.isolationLevel);
  const lend = lendToOrm((databaseConnection, work, hooks) => {
    const runner = () => withHooks(source, Object.assign(source.createQueryRunner(), { databaseConnection }), hooks);
    return atCheckout(source, 'createQueryRunner', runner, () => source.transaction(work));
  }, level);
  return {
    query: adapter.query,
    adapter,
    watchNested,
    level,
    checkouts: () => [source.driver.master, ...(source.driver.slaves ?? [])].map(ofPool),
    needsItBack: () => Object.hasOwn(source, 'transaction') || hasListeners(source.driver.master),
    size: source.options.extra?.max ?? source.options.poolSize ?? 10,
    idle: () => source.driver.master?.idleCount ?? 0,
    async connect() {
      const [client, giveBack] = await (await ready()).driver.obtainMasterConnection();
      return hold(client, giveBack, lend);
    },
  };
}

/**
 * On a connection of its own, TypeORM sends a failed handler's queries until its ROLLBACK has ended.
 * @type {(tx: any, error: unknown) => never}
 */
function close(tx, error) {
  tx.queryRunner.databaseConnection?.end?.();
  throw error;
}

/**
 * TypeORM also reports the end of a nested transaction as a commit. Each such report waits for the real one, and then shows the depth
 * that it had, by which a subscriber tells them apart.
 * @type {(source: any, runner: any, hooks: (() => unknown)[]) => any}
 */
function withHooks(source, runner, hooks) {
  if (!source.subscribers.some((/** @type {any} */ it) => it.afterTransactionCommit)) return runner;
  const broadcast = runner.broadcaster.broadcast.bind(runner.broadcaster);
  /** @param {number} transactionDepth */
  const report = (transactionDepth) => () => {
    Object.assign(runner, { transactionDepth, isTransactionActive: transactionDepth > 0 });
    return broadcast('AfterTransactionCommit');
  };
  hooks.push(report(0));
  runner.broadcaster.broadcast = async (/** @type {unknown[]} */ ...args) => {
    if (args[0] !== 'AfterTransactionCommit') await broadcast(...args);
    else if (runner.isTransactionActive) hooks.splice(-1, 0, report(runner.transactionDepth));
  };
  return runner;
}

module.exports = { typeorm };
