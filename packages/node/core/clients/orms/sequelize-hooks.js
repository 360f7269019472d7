'use strict';

// Lets an after-commit hook of Sequelize name the transaction that has committed. Its queries then run without a transaction, and a
// transaction that it nests becomes a real one.

const { patchSequelizeQueries } = require('../patches');

/** @import { HookQueries } from '../hooks.js' */

/** By the handler's transaction. @type {WeakMap<object, RunningHook>} */
const committed = new WeakMap();
/** By the transactions that hooks have begun. @type {WeakMap<object, RunningHook>} */
const begun = new WeakMap();

class RunningHook {
  /** @type {any[]} */
  #transactions = [];

  /** @param {InstanceType<typeof HookQueries>} queries */
  constructor(queries) {
    this.queries = queries;
  }

  /** The hook's own open transaction. A query on another connection could wait for it forever. */
  get openTransaction() {
    return this.#transactions.find((transaction) => !transaction.finished) ?? null;
  }

  /** Stands for `sequelize.transaction`. @type {(begin: (...args: any[]) => any, options: any, work?: Function) => unknown} */
  begin(begin, options, work) {
    // findOrCreate begins a savepoint that it never ends, and its statement is safe without one.
    if (!work && options.where) return Promise.resolve(options.transaction);
    const ownOptions = { ...options, transaction: this.openTransaction };
    /** @param {any} transaction */
    const note = (transaction) => {
      if (!transaction.parent) this.#transactions.push(transaction);
      begun.set(transaction, this);
      return transaction;
    };
    return work ? begin(ownOptions, (/** @type {unknown} */ transaction) => work(note(transaction))) : begin(ownOptions).then(note);
  }

  /** Waits for the hook's queries. A savepoint needs no commit, so its transaction may still be open. @param {boolean} hasSucceeded */
  async end(hasSucceeded) {
    try {
      await this.queries.finish();
      const transaction = hasSucceeded && this.openTransaction;
      if (!transaction) return;
      // This throws if the transaction is aborted, while the COMMIT would roll back silently.
      await transaction.sequelize.query('SELECT 1', { transaction, logging: false });
      await transaction.commit();
    } finally {
      await this.openTransaction?.rollback();
    }
  }
}

/** @type {(map: WeakMap<object, RunningHook>, transaction: any) => RunningHook | undefined} */
const findByRoot = (map, transaction) => (transaction?.parent ? findByRoot(map, transaction.parent) : map.get(transaction));

/** The hook that is running, if this is its message's transaction or one within that. @param {unknown} transaction */
const hookOf = (transaction) => findByRoot(committed, transaction);

/** @type {(tx: any, callback: Function, queries: InstanceType<typeof HookQueries>) => Promise<void>} */
async function runHook(tx, callback, queries) {
  patchSequelizeQueries(tx.sequelize, redirectQuery);
  const hook = new RunningHook(queries);
  committed.set(tx, hook);
  let hasSucceeded = false;
  try {
    await callback.call(tx, tx);
    hasSucceeded = true;
  } finally {
    await hook.end(hasSucceeded).finally(() => committed.delete(tx));
  }
}

/** @type {import('../patches.js').Wrapper} */
function redirectQuery(send, args) {
  const [sql, options] = args;
  const text = () => String(sql?.query ?? sql);
  const hook = hookOf(options?.transaction);
  if (hook) return hook.queries.note(text(), send(sql, { ...options, transaction: hook.openTransaction, useMaster: true }));
  return findByRoot(begun, options?.transaction)?.queries.note(text(), send(...args)) ?? send(...args);
}

module.exports = { hookOf, runHook };
