'use strict';

// The message's connection, which all joined connections of a handler share. Savepoints form a stack and share their locks, so the
// joined connections take turns: the one with an open transaction (the holder) has the turn, and the others wait.

const { hasState, reason, sqlstate } = require('../../ground/errors');
const { inOrder } = require('../../ground/in-order');
const { caller } = require('../../ground/place');
const { FIRST_SAVEPOINT, hasEnded } = require('../driver');
const { tablesIn } = require('../statement');
const { CHECK_DEFERRED_SQL, FIND_DEFERRABLE_SQL } = require('./deferred-constraints');
const { LockTimeout } = require('./lock-timeout');
const { SessionSettings } = require('./session-settings');
const { TemporaryTables } = require('./temporary-tables');

/** @import { Fence } from '../fence.js' */
/** @import { Run } from '../run.js' */
/** @import { Statement } from '../statement.js' */

/** The name of each savepoint but the first. If the code has destroyed one, a rollback then fails instead of reaching the first. */
const SAVEPOINT = 'inbox_joined';

/** If the holder sends nothing for this long, we assume a deadlock: its code is waiting for a connection that is waiting for the turn. */
const STALL_MS = 3000;

/**
 * Joining can cause the errors in `CONFLICTS` and `FIXES`, so they fail the message even if the code catches them. A conflict is retried as
 * usual. tests/conformance/handlers/joined_errors.json explains each.
 */
const CONFLICTS = /^(40001|40P01)$/;

/** The fix for each of the other errors. @type {Record<string, string | undefined>} */
const FIXES = {
  25001: 'remove it, or run it in inbox.outside()',
  '2D000': 'remove the COMMIT, name the constraints in SET CONSTRAINTS, or run it in inbox.outside()',
  55006: 'cursors and deferred checks can last until the message ends, so close the cursors first, or use DELETE',
  '55P04': 'add the enum value in a migration, or in inbox.outside()',
  '42P03': 'a joined commit does not close cursors, so close each named cursor',
  53200: 'all locks last until the message ends, so use fewer tables and advisory locks in one message, or raise max_locks_per_transaction',
};

const STALLED =
  'waits for a transaction that the handler has open: pass that transaction to the query. With join, all queries share one connection, so they have to wait while a transaction is open or a plain SET is in effect';

const CANCELLED =
  'a query was cancelled or timed out. With join, this fails the message, because the cancellation may have been meant for another query';

/**
 * What we know about a real connection, across messages.
 * @typedef {{ hasDeferrable?: boolean, initialSettings: Map<string, string | null>, temporaryTables: Map<string, string> }} Session
 */

/** @type {WeakMap<object, Session>} */
const sessions = new WeakMap();

class SavepointStack {
  /** The joined connection that has the turn. @type {unknown} */
  holder;
  letsReadsPass = false;
  /** The tables that the holder's transaction has written, in lower case. @type {Set<string>} */
  written = new Set();
  /** Undoes the holder's SET LOCAL. */
  restoreSql = '';
  /** The joined connections that are not released, with the place at which each was taken. @type {Map<unknown, Error>} */
  connections = new Map();
  /** Whether some rows need not satisfy the deferred constraints before the message commits, as those of `tx`. We then skip our check. */
  mayHaveIncompleteRows = false;
  /** Whether a statement in autocommit has written since the last check. */
  hasUncheckedWrites = false;
  /** Whether a query of `tx` has failed, after which the server refuses all others. */
  isAborted = false;
  lockTimeout = new LockTimeout();
  /** @type {{ connection: unknown, wake: () => void }[]} */
  #waiting = [];
  #queue = inOrder();
  #busy = 0;
  #hasSent = false;
  /** The names of our open savepoints, from the outermost. @type {string[]} */
  #savepoints = [];
  /** A RELEASE that goes with our next statement, which saves a round trip. The message's COMMIT needs none. */
  #releaseSql = '';
  /** @type {Session} */
  #session;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;

  /**
   * @param {InstanceType<typeof Run>} run
   * @param {InstanceType<typeof Fence>} fence
   */
  constructor(run, fence) {
    this.run = run;
    this.fence = fence;
    this.#session = sessions.get(fence.session) ?? { initialSettings: new Map(), temporaryTables: new Map() };
    sessions.set(fence.session, this.#session);
    this.sessionSettings = new SessionSettings(this.#session.initialSettings);
    this.temporaryTables = new TemporaryTables(this.#session.temporaryTables);
    run.committed.then(() => this.#wakeAll());
  }

  get isOver() {
    return Boolean(this.run.failure) || this.run.hasEnded;
  }

  /** @type {(connection: unknown, what: string) => Promise<void>} */
  async takeTurn(connection, what) {
    this.holder ??= connection;
    if (this.holder === connection || this.run.hasEnded) return;
    const wait = { cause: `${what} ${STALLED}` };
    this.run.waits.add(wait);
    await new Promise((resolve) => {
      if (this.#waiting.push({ connection, wake: () => resolve(undefined) }) === 1) this.#restartTimer();
    });
    this.run.waits.delete(wait);
    if (this.holder !== connection && !this.run.hasEnded) throw this.run.fail(wait.cause, caller(this.connections.get(connection)));
  }

  /** @param {unknown} connection */
  endTurn(connection) {
    if (this.holder !== connection) return;
    const next = this.#waiting.shift();
    this.holder = next?.connection;
    this.letsReadsPass = false;
    this.restoreSql = '';
    this.written.clear();
    next?.wake();
  }

  /** No other joined connection sends a query while `work` runs. @type {<T>(work: () => Promise<T>) => Promise<T>} */
  exclusively(work) {
    this.#busy += 1;
    clearTimeout(this.#timer);
    return this.#queue(work).finally(() => {
      this.#busy -= 1;
      this.#restartTimer();
    });
  }

  /** Sends a query of the handler. @param {any[]} args */
  async send(args) {
    this.#noteFirstQuery(false);
    if (this.#releaseSql) await this.control('');
    try {
      return await this.#send(args);
    } catch (error) {
      if (hasState(error, /^57014$/) && !this.isOver) this.run.failure ??= new Error(CANCELLED);
      if (hasState(error, CONFLICTS)) this.run.failure ??= error;
      if (!this.isOver) this.run.failure ??= this.lockTimeout.failureOf(error);
      const fix = FIXES[sqlstate(error) ?? ''];
      if (fix && !this.isOver) this.run.fail(`a statement cannot run in the message's transaction (${reason(error, 0)}): ${fix}`);
      throw error;
    }
  }

  /** Sends SQL of our own, and returns the last result. @param {string} sql */
  async control(sql) {
    this.#noteFirstQuery(false);
    const release = this.#releaseSql;
    this.#releaseSql = '';
    try {
      return [await this.#send([release + sql])].flat().at(-1);
    } catch (error) {
      if (!hasState(error, /^25P02$/)) this.run.failure ??= error;
      throw error;
    }
  }

  /** Creates a savepoint. `sql` follows in the same round trip, and its result is returned. */
  async begin(sql = '') {
    if (this.#noteFirstQuery(true)) {
      this.#savepoints.push(FIRST_SAVEPOINT);
      return sql ? this.control(sql) : undefined;
    }
    const result = await this.control(`SAVEPOINT ${SAVEPOINT}; ${sql}`);
    this.#savepoints.push(SAVEPOINT);
    return result;
  }

  /**
   * Notes whether the handler's first query needs a savepoint, so that the next claim can bring one. Returns whether this claim has.
   * @param {boolean} needsSavepoint
   */
  #noteFirstQuery(needsSavepoint) {
    const { fence } = this;
    if (this.#hasSent || this.isOver) return false;
    this.#hasSent = true;
    this.run.rules.beginsWithSavepoint = needsSavepoint;
    const hasSavepoint = fence.isAtSavepoint;
    fence.isAtSavepoint = false;
    // Queries on `tx` belong to the top-level transaction, which `xmin` and `pg_export_snapshot()` can tell.
    if (hasSavepoint && !needsSavepoint) this.#releaseSql = `RELEASE ${FIRST_SAVEPOINT}; `;
    return hasSavepoint;
  }

  get #innermost() {
    return this.#savepoints.at(-1) ?? SAVEPOINT;
  }

  #releaseLater() {
    this.#releaseSql += `RELEASE ${this.#innermost}; `;
    this.#savepoints.pop();
  }

  /** Creates the savepoint of an explicit transaction. */
  async beginTransaction() {
    const isKnown = this.#session.hasDeferrable !== undefined;
    const result = await this.begin(isKnown ? '' : FIND_DEFERRABLE_SQL);
    if (!isKnown) this.#session.hasDeferrable = result.rowCount > 0;
    if (!this.#checksConstraints || !this.hasUncheckedWrites) return;
    this.hasUncheckedWrites = false;
    // An earlier statement's violation must not be raised by this transaction's COMMIT, where the code may catch it.
    await this.send([CHECK_DEFERRED_SQL]).catch(() => {
      this.mayHaveIncompleteRows = true;
      return this.control(`ROLLBACK TO ${this.#innermost}`);
    });
  }

  get #checksConstraints() {
    return this.#session.hasDeferrable && !this.mayHaveIncompleteRows;
  }

  /**
   * Checks the deferred constraints and releases the savepoint. If it throws, the savepoint is still there.
   * @param {string} restoreSql
   * @param {boolean} isReadOnly That mode ends only with the RELEASE.
   */
  async commit(restoreSql, isReadOnly) {
    const needsServer = this.#checksConstraints || restoreSql || isReadOnly || !this.fence.isUsable || this.isOver;
    if (!needsServer) return this.#releaseLater();
    const sql = `RELEASE ${this.#innermost}; ${restoreSql}`;
    await (this.#checksConstraints ? this.send([`${CHECK_DEFERRED_SQL} ${sql}`]) : this.control(sql));
    this.#savepoints.pop();
  }

  /** Waits for a statement in autocommit, and ends its savepoint. @type {<T>(answer: Promise<T>) => Promise<T>} */
  async endStatement(answer) {
    try {
      const result = await answer;
      this.#releaseLater();
      return result;
    } catch (error) {
      // If the rollback fails, `control` has already failed the message.
      await this.rollBack().catch(() => {});
      throw error;
    }
  }

  rollBack() {
    const name = this.#innermost;
    this.#savepoints.pop();
    return this.control(`ROLLBACK TO ${name}; RELEASE ${name}`);
  }

  /**
   * Runs another connection's read inside the open transaction, unless it uses a table that the transaction has written. It runs in
   * read-only mode, so the server rejects any write. Returns undefined if the read must wait for its turn.
   * @type {(statement: Statement, args: any[]) => Promise<unknown>}
   */
  async letReadPass(statement, args) {
    if (tablesIn(statement).some((table) => this.written.has(table))) return undefined;
    try {
      await this.begin(`SET TRANSACTION READ ONLY; ${this.restoreSql}`);
      this.lockTimeout.note(undefined, [statement]);
      return await this.send(args).finally(() => this.rollBack());
    } catch (error) {
      if (!hasState(error, /^25(006|P02)$/)) throw error;
    }
  }

  /** @param {any[]} args */
  async #send(args) {
    if (this.run.hasEnded) throw hasEnded();
    return this.fence.send(args);
  }

  #restartTimer() {
    clearTimeout(this.#timer);
    if (this.#waiting.length && !this.#busy) this.#timer = setTimeout(() => this.#wakeAll(), STALL_MS);
  }

  #wakeAll() {
    clearTimeout(this.#timer);
    // Wake the newest waiter first, because the open transaction is most likely waiting for that one.
    for (const { wake } of this.#waiting.splice(0).reverse()) wake();
  }
}

module.exports = { SavepointStack };
