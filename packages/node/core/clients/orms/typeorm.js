'use strict';

const { ofPool, watchCheckouts } = require('../checkout');
const { HookClient } = require('../hooks');
const { levelOf } = require('../isolation');
const { both, watching } = require('../nested');
const { atCheckout, fenced, lendToOrm } = require('../lend');
const { hasListeners, hold } = require('../node-postgres');
const { patchTypeormInitialize } = require('../patches');

/** @import { Client } from '../driver.js' */
/** @import { Hook } from '../hooks.js' */

/** @type {(source: any) => Client} */
function typeorm(source) {
  /** @type {Promise<unknown> | undefined} */
  let initializing;
  const isOnPg = source.options?.type === 'postgres' && Boolean(source.driver?.obtainMasterConnection);
  const checkouts = () => [source.driver.master, ...(source.driver.slaves ?? [])].map(ofPool);
  // A function in CommonJS cannot await this at its start.
  const ready = async () => {
    if (!source.isInitialized) await (initializing ??= initialize(source).finally(() => (initializing = undefined)));
    // The pool exists only now. If we took a connection before watching the pool, it would count as the handler's own.
    if (isOnPg) watchCheckouts(checkouts(), false);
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
      async transaction(work, _, hooks = []) {
        await ready();
        await source.transaction((/** @type {any} */ tx) => {
          withHooks(source, tx.queryRunner, hooks);
          return work(tx).catch((error) => close(tx, error));
        });
      },
      query: async (sql, tx) => (tx ?? (await ready())).query(sql),
    },
    (tx) => tx.queryRunner.databaseConnection,
  );
  if (!isOnPg) return { ...adapter, name: `TypeORM with the type ${source.options?.type}`, watchNested };
  const level = levelOf(source.options.isolationLevel);
  const lend = lendToOrm((databaseConnection, work, { hooks }) => {
    const runner = () => withHooks(source, Object.assign(source.createQueryRunner(), { databaseConnection }), hooks);
    return atCheckout(source, 'createQueryRunner', runner, () => source.transaction(work));
  }, level);
  return {
    query: adapter.query,
    adapter,
    watchNested,
    level,
    checkouts,
    needsItBack: () => Object.hasOwn(source, 'transaction') || hasListeners(source.driver.master),
    size: source.options.extra?.max ?? source.options.poolSize ?? 10,
    idle: () => source.driver.master?.idleCount ?? 0,
    async connect() {
      const [client, giveBack] = await (await ready()).driver.obtainMasterConnection();
      return hold(client, giveBack, lend, source.driver.master?.options?.maxUses);
    },
  };
}

/** The sources that an inbox has initialized, until the application's own call of `initialize`. */
const initializedByInbox = new WeakSet();

/** A service may initialize its source lazily in the first message, and TypeORM would throw then. @param {any} source */
async function initialize(source) {
  patchTypeormInitialize(source, (call, args) =>
    initializedByInbox.delete(source) && source.isInitialized ? Promise.resolve(source) : call(...args),
  );
  await source.initialize();
  initializedByInbox.add(source);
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
 * @type {(source: any, runner: any, hooks: Hook[]) => any}
 */
function withHooks(source, runner, hooks) {
  if (!source.subscribers.some((/** @type {any} */ it) => it.afterTransactionCommit)) return runner;
  const broadcast = runner.broadcaster.broadcast.bind(runner.broadcaster);
  /** @type {(transactionDepth: number) => Hook} */
  const report = (transactionDepth) => async (queries) => {
    const { databaseConnection, isReleased } = runner;
    const client = new HookClient(() => source.driver.obtainMasterConnection(), queries);
    // The Data API has no connections.
    if (databaseConnection) Object.assign(runner, { databaseConnection: client, isReleased: false });
    Object.assign(runner, { transactionDepth, isTransactionActive: transactionDepth > 0 });
    let hasSucceeded = false;
    try {
      await callSubscribers(runner);
      hasSucceeded = true;
    } finally {
      await client.end(hasSucceeded).finally(() => Object.assign(runner, { databaseConnection, isReleased }));
    }
  };
  // A hook's own transactions are not reported, so that each subscriber runs once for each of the handler's commits.
  const isHandlersNestedCommit = () => runner.isTransactionActive && !(runner.databaseConnection instanceof HookClient);
  hooks.push(report(0));
  runner.broadcaster.broadcast = async (/** @type {unknown[]} */ ...args) => {
    if (args[0] !== 'AfterTransactionCommit') await broadcast(...args);
    else if (isHandlersNestedCommit()) hooks.splice(-1, 0, report(runner.transactionDepth));
  };
  return runner;
}

/** Unlike TypeORM's `broadcast`, this waits for all subscribers even if one fails, because the others may still write. @param {any} runner */
async function callSubscribers(runner) {
  const result = { count: 0, promises: [] };
  try {
    runner.broadcaster.broadcastAfterTransactionCommitEvent(result);
  } finally {
    await Promise.allSettled(result.promises);
  }
  await Promise.all(result.promises);
}

module.exports = { typeorm };
