'use strict';

// The queries of one `tx`. A handler that runs several things at once on it must not commit a part of its work.

const { AsyncLocalStorage } = require('../ground/builtin').asyncHooks;
const { nextTurn } = require('../ground/deadline');
const { Violation, reason } = require('../ground/errors');
const { mayWrite, statementsOf } = require('./statement');

/** @typedef {{ last?: Promise<void> }} Scope A transaction, with the end of the last nested one that it has begun. */
/** @typedef {{ scope: Scope, isShared: boolean }} Savepoint It is shared if a rollback to it would undo the work of other code. */

/**
 * The nested transactions around the caller, from the outermost.
 * @type {import('node:async_hooks').AsyncLocalStorage<Scope[]>}
 */
const scopes = new AsyncLocalStorage();

const SAVEPOINT = /^(savepoint|release|rollback(?:\s+\w+)?\s+to)\s+(?:savepoint\s+)?(\S+)/;

const AWAIT = 'await each query, and write for...of in place of forEach(async ...)';
const UNDONE =
  'the rollback of a nested transaction has also undone other work of the handler, which ran at the same time: await each nested ' +
  'transaction before you go on';

class Queries {
  /** @type {Set<Promise<void>>} */
  #running = new Set();
  #answered = Promise.resolve();
  /** @type {Scope} */
  #root = {};
  /** @type {Set<Scope>} */
  #open = new Set();
  /** @type {Map<string, Savepoint>} */
  #savepoints = new Map();
  /** One that the server has not answered yet. @type {Savepoint | undefined} */
  #beginning;
  /** @type {'handling' | 'returned' | 'draining'} */
  #stage = 'handling';
  /** @type {string | undefined} */
  #fault;
  /** Is told of a query that was refused, because the transaction had ended. */
  onLate = () => {};

  /** Notes a query that has just been sent. @type {<T>(sql: string, answer: Promise<T>) => Promise<T>} */
  note(sql, answer) {
    if (this.#stage === 'draining') this.#fault ??= `the handler has returned, and its work on tx went on: ${AWAIT}`;
    if (this.#savepoints.size || /savepoint/i.test(sql)) for (const statement of statementsOf(sql)) this.#read(statement, answer);
    /** @param {string} [fault] */
    const ended = (fault) => {
      if (this.#stage !== 'handling') [this.#stage, this.#fault] = ['draining', this.#fault ?? fault];
    };
    const answered = this.waitFor(
      answer.then(
        () => ended(),
        (error) => ended(`a query of tx has failed after the handler had returned (${reason(error, 0)}): ${AWAIT}`),
      ),
    );
    this.#answered = this.#answered.then(() => answered);
    return answer;
  }

  /** Resolves once no query runs. */
  async answered() {
    for (let last; last !== this.#answered;) await (last = this.#answered);
  }

  /** The message commits only after `work` has ended. @type {(work: unknown) => Promise<void>} */
  waitFor(work) {
    const end = () => void this.#running.delete(ended);
    const ended = Promise.resolve(work).then(end, end);
    this.#running.add(ended);
    return ended;
  }

  /** Nested transactions take turns, because savepoints form a stack, and share their locks. @type {(begin: () => unknown) => unknown} */
  nest(begin) {
    const around = this.#around();
    const [parent, scope] = [around[around.length - 1], {}];
    const start = () => scopes.run([...around, scope], begin);
    this.#open.add(scope);
    const nested = parent.last ? parent.last.then(start) : start();
    const ended = (parent.last = this.waitFor(nested).then(() => {
      if (parent.last === ended) parent.last = undefined;
      this.#open.delete(scope);
      for (const [name, it] of this.#savepoints) if (it.scope === scope) this.#savepoints.delete(name);
    }));
    return nested;
  }

  /** Notes a write that belongs to no other transactions than those `around` it. @param {Scope[]} around */
  share(around = []) {
    for (const savepoint of this.#savepoints.values()) savepoint.isShared ||= !around.includes(savepoint.scope);
  }

  /** @param {import('./statement.js').Statement} statement */
  checkRollback({ words }) {
    const [, verb, name] = SAVEPOINT.exec(words.toLowerCase()) ?? [];
    if (verb?.startsWith('rollback') && this.#savepoints.get(name)?.isShared) this.#fault ??= UNDONE;
  }

  /** Waits for what the handler has left running. We refuse none of it, because an error that nobody awaits would end the process. */
  async finish() {
    this.#stage = 'returned';
    // An ORM takes a moment to send a query.
    await nextTurn();
    this.#stage = 'draining';
    while (this.#running.size) await Promise.all(this.#running).then(nextTurn);
    if (this.#fault) throw new Violation(this.#fault);
  }

  #around() {
    return [this.#root, ...(scopes.getStore() ?? []).filter((it) => this.#open.has(it))];
  }

  /** @type {(statement: import('./statement.js').Statement, answer: Promise<unknown>) => void} */
  #read(statement, answer) {
    const [, verb, name] = SAVEPOINT.exec(statement.words.toLowerCase()) ?? [];
    const around = this.#around();
    if (this.#open.size && mayWrite(statement)) this.share(around);
    if (verb === 'release' && !this.#savepoints.get(name)?.isShared) this.#savepoints.delete(name);
    if (verb !== 'savepoint') return this.checkRollback(statement);
    // Those that are made by hand cannot take turns, and we cannot tell their queries apart.
    if (this.#beginning) this.#beginning.isShared = true;
    const savepoint = { scope: around[around.length - 1], isShared: Boolean(this.#beginning) };
    this.#savepoints.set(name, (this.#beginning = savepoint));
    const end = () => {
      if (this.#beginning === savepoint) this.#beginning = undefined;
    };
    answer.then(end, end);
  }
}

module.exports = { Queries };
