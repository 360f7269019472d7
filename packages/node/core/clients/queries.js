'use strict';

// The queries of one `tx`. A handler that runs several things at once on it must not commit a part of its work.

const { AsyncLocalStorage } = require('../ground/builtin').asyncHooks;
const { nextTurn } = require('../ground/deadline');
const { Violation, reason } = require('../ground/errors');
const { codeIn, mayWrite, statementsOf, writeIn } = require('./statement');

/** @typedef {Set<Promise<void>>} Scope A transaction, as the set of its nested ones that have not ended. */

/**
 * @typedef {object} Savepoint
 * @property {Scope} scope
 * @property {boolean} isTangled Whether another query has made a savepoint at the same time.
 * @property {boolean} [isShared] Whether a write has come from another context. That may also be a stream's callback within it.
 */

/**
 * The nested transactions around the caller, from the outermost.
 * @type {import('node:async_hooks').AsyncLocalStorage<Scope[]>}
 */
const scopes = new AsyncLocalStorage();

/**
 * The calls of `once` around the caller.
 * @type {import('node:async_hooks').AsyncLocalStorage<{ queries: Queries, onWrite: (write: string) => void }[]>}
 */
const watchers = new AsyncLocalStorage();

const SAVEPOINT = /^(savepoint|release|rollback(?:\s+\w+)?\s+to)\s+(?:savepoint\s+)?(\S+)/;

const AWAIT = 'await each query, and use for...of instead of forEach(async ...)';
const UNDONE =
  'the rollback of a nested transaction has also undone other work that the handler ran concurrently: await each nested transaction ' +
  'before you continue';
const EARLY_UNLOCK =
  'the handler released an advisory lock before its message had committed, so the next holder could read outdated rows: take the lock ' +
  'with pg_advisory_xact_lock or pg_try_advisory_xact_lock, and remove the unlock';

class Queries {
  /** @type {Set<Promise<void>>} */
  #queries = new Set();
  /** Nested transactions, and with `join` the queries through the client. @type {Set<Promise<void>>} */
  #other = new Set();
  /** @type {Scope} */
  #root = new Set();
  /** @type {Set<Scope>} */
  #open = new Set();
  /** @type {Map<string, Savepoint>} */
  #savepoints = new Map();
  /** The savepoints of the last query that has made any, until the server answers it. @type {Savepoint[]} */
  #beginning = [];
  /** @type {'handling' | 'returned' | 'draining'} */
  #stage = 'handling';
  /** @type {string | undefined} */
  #fault;
  /** What may be a fault. @type {string | undefined} */
  doubt;
  /** Whether the handler has asked for a session-level advisory lock, which neither COMMIT nor ROLLBACK releases. */
  hasSessionLock = false;
  /** Is told of a query that was refused, because the transaction had ended. */
  onLate = () => {};

  /** Notes a query that has just been sent. @type {<T>(sql: string, answer: Promise<T>) => Promise<T>} */
  note(sql, answer) {
    this.noteWrite(() => writeIn(sql));
    if (this.#stage === 'draining') this.#fault ??= `the handler returned, but its work on tx went on running: ${AWAIT}`;
    if (/advisory/i.test(sql)) this.#noteLocks(codeIn(sql));
    const statements = this.#savepoints.size || /savepoint/i.test(sql) ? statementsOf(sql) : [];
    const begun = statements.flatMap((statement) => this.#read(statement) ?? []);
    if (begun.length) this.#beginning = begun;
    const end = hold(this.#queries);
    // With a second listener on `answer`, the stack of its error would lack the handler.
    const follow = async () => {
      try {
        return await answer;
      } catch (error) {
        if (this.#stage === 'handling') throw error;
        this.#fault ??= `a query on tx has failed after the handler had returned (${reason(error, 0)}): ${AWAIT}`;
        followed.catch(() => {});
        throw error;
      } finally {
        if (this.#stage === 'returned') this.#stage = 'draining';
        if (this.#beginning === begun) this.#beginning = [];
        end();
      }
    };
    /** @type {typeof answer} */
    const followed = follow();
    return followed;
  }

  /** Reports the writes that `work` causes in this transaction. @type {<T>(onWrite: (write: string) => void, work: () => T) => T} */
  watchWrites(onWrite, work) {
    return watchers.run([...(watchers.getStore() ?? []), { queries: this, onWrite }], work);
  }

  /** Returns the `onWrite` of each `watchWrites` around the caller. */
  get currentWatchers() {
    return (watchers.getStore() ?? []).map(({ onWrite }) => onWrite);
  }

  /** @param {() => string | undefined} describe Returns the write, if there is one. It only runs inside of `watchWrites`. */
  noteWrite(describe) {
    for (const { queries, onWrite } of watchers.getStore() ?? []) {
      const write = queries === this && describe();
      if (write) onWrite(write);
    }
  }

  get isIdle() {
    return !this.#queries.size && !this.#other.size;
  }

  /** Resolves once no query runs. */
  async answered() {
    while (this.#queries.size) await Promise.all(this.#queries);
  }

  /** The message commits only after `work` has ended. @type {<T>(work: Promise<T>) => Promise<T>} */
  waitFor(work) {
    return work.finally(hold(this.#other));
  }

  /** Nested transactions take turns, because savepoints form a stack, and share their locks. @type {(begin: () => unknown) => unknown} */
  nest(begin) {
    const around = this.#around();
    const [parent, scope] = [around[around.length - 1], new Set()];
    const start = () => scopes.run([...around, scope], begin);
    this.#open.add(scope);
    const nested = parent.size ? [...parent][parent.size - 1].then(start) : start();
    const leave = hold(parent);
    const ended = this.waitFor(Promise.resolve(nested)).finally(() => {
      this.#open.delete(scope);
      for (const [name, it] of this.#savepoints) if (it.scope === scope) this.#savepoints.delete(name);
      leave();
    });
    if (nested instanceof Promise) return ended;
    // Knex's own object has more methods.
    ended.catch(() => {});
    return nested;
  }

  /** Notes a write that belongs to no other transactions than those `around` it. @param {Scope[]} around */
  share(around = []) {
    for (const savepoint of this.#savepoints.values()) savepoint.isShared ||= !around.includes(savepoint.scope);
  }

  /** @param {import('./statement.js').Statement} statement */
  checkRollback({ words }) {
    const [, verb, name] = SAVEPOINT.exec(words.toLowerCase()) ?? [];
    const savepoint = verb?.startsWith('rollback') ? this.#savepoints.get(name) : undefined;
    if (savepoint?.isTangled) this.#fault ??= UNDONE;
    if (savepoint?.isShared)
      this.doubt = `${UNDONE}. If that work is a callback inside the nested transaction, bind it with AsyncResource.bind`;
  }

  /** Waits for what the handler has left running. We refuse none of it, because an error that nobody awaits would end the process. */
  async finish() {
    this.#stage = 'returned';
    // An ORM takes a moment to send a query.
    await nextTurn();
    this.#stage = 'draining';
    while (!this.isIdle) await Promise.all([...this.#queries, ...this.#other]).then(nextTurn);
    if (this.#fault) throw new Violation(this.#fault);
  }

  /** The unlock is still sent, because an error in a `finally` block would hide the handler's own. @param {string} code */
  #noteLocks(code) {
    this.hasSessionLock ||= /\bpg_(try_)?advisory_lock(_shared)?\s*\(/i.test(code);
    // Without a lock, pg_advisory_unlock_all is only a precaution.
    const unlock = this.hasSessionLock ? /\bpg_advisory_unlock(_shared|_all)?\s*\(/i : /\bpg_advisory_unlock(_shared)?\s*\(/i;
    if (unlock.test(code)) this.#fault ??= EARLY_UNLOCK;
  }

  #around() {
    return [this.#root, ...(scopes.getStore() ?? []).filter((it) => this.#open.has(it))];
  }

  /** Returns the savepoint that the statement makes. @type {(statement: import('./statement.js').Statement) => Savepoint | undefined} */
  #read(statement) {
    const [, verb, name] = SAVEPOINT.exec(statement.words.toLowerCase()) ?? [];
    const around = this.#around();
    if (this.#open.size && mayWrite(statement)) this.share(around);
    if (verb === 'release' && !this.#savepoints.get(name)?.isTangled) this.#savepoints.delete(name);
    if (verb !== 'savepoint') return void this.checkRollback(statement);
    // Those that are made by hand cannot take turns, and we cannot tell their queries apart.
    for (const other of this.#beginning) other.isTangled = true;
    const savepoint = { scope: around[around.length - 1], isTangled: this.#beginning.length > 0 };
    this.#savepoints.set(name, savepoint);
    return savepoint;
  }
}

/** Keeps a promise in `running` until the returned function is called. @type {(running: Set<Promise<void>>) => () => void} */
function hold(running) {
  let resolve = () => {};
  /** @type {Promise<void>} */
  const ended = new Promise((it) => (resolve = it));
  running.add(ended);
  return () => {
    running.delete(ended);
    resolve();
  };
}

module.exports = { Queries, SAVEPOINT };
