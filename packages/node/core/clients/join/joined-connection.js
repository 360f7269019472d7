'use strict';

// A connection that a joined handler has taken from its pool. It runs on the message's connection. Each of its transactions is a
// savepoint, and so is each statement in autocommit, because code may catch that statement's error and continue.

const { nextTurn } = require('../../ground/deadline');
const { hasState, reason } = require('../../ground/errors');
const { inOrder } = require('../../ground/in-order');
const { caller } = require('../../ground/place');
const { first } = require('../../ground/sql');
const { resultOf } = require('../fence');
const { isStronger, levelOf } = require('../isolation');
const { SAVEPOINT } = require('../queries');
const { mayWrite, sqlIn, statementsOf, writeIn, writesOf } = require('../statement');
const { LocalSettings } = require('./local-settings');
const { mayAffectRows, settingsChangedBy } = require('./setting-changes');

/** @import { Statement } from '../statement.js' */
/** @import { SavepointStack } from './savepoint-stack.js' */
/** @import { SettingQuery } from './setting-changes.js' */

/**
 * @typedef {object} Transaction
 * @property {InstanceType<typeof LocalSettings>} localSettings
 * @property {boolean} [isReadOnly]
 * @property {SettingQuery[]} settingQueries The transaction's statements that have changed session settings.
 * @property {Map<string, number>} savepoints For each savepoint that the code has created, the length of `settingQueries` at that time.
 */

const BEGIN = /^(begin|start\s+transaction)\b/i;
const COMMIT = /^(commit|end)(\s+(work|transaction))?$/i;
const ROLLBACK = /^(rollback|abort)(\s+(work|transaction))?$/i;
const MODES = /^set\s+transaction\s+(?!snapshot)/i;
const READ = /^\(*(select|with|show)\b(?!.*(;|set_config|advisory|pg_notify))/is;

const CURSOR = 'a cursor, a stream or COPY cannot join: run it on tx, or if it only reads, in inbox.outside()';
const LOCK =
  'a lock of the session (pg_advisory_lock) would be released before the message commits: use pg_advisory_xact_lock in a transaction';
const GAVE_UP = "a transaction has given up waiting for another one to finish: await transactions one at a time, or raise Prisma's maxWait";
const MIXED = 'one query has both a transaction and a write outside of it, which cannot join: send them as two queries';
const TWICE = 'the handler began two transactions on tx at once: use a separate connection from the pool for each';
const LEFT_OPEN = 'a connection was released in an open transaction: send BEGIN and COMMIT on one client from pool.connect()';
const STALE_ROWS =
  'has ON COMMIT DELETE ROWS, but with join it still has the rows of an earlier transaction: empty it with TRUNCATE at the start of each one';
const UNREADABLE_NAME =
  'the name in a call of set_config cannot be read, so with join that local setting may last until the message ends: pass the name as a string or a parameter';

/** If a transaction waits this long for its turn and then only rolls back, we assume that its client has timed out because of `join`. */
const LONG_WAIT_MS = 1000;

/** @param {Statement} statement */
const isControl = ({ words }) => [BEGIN, COMMIT, ROLLBACK, MODES].some((pattern) => pattern.test(words));

/** @returns {Transaction} */
const newTransaction = () => ({ localSettings: new LocalSettings(), settingQueries: [], savepoints: new Map() });

/** @type {(args: any[]) => unknown[] | undefined} */
const valuesIn = (args) => args[1] ?? args[0].values;

/**
 * Records the queries that have changed session settings, and forgets those that a ROLLBACK TO has undone.
 * @type {(transaction: Transaction, statements: Statement[], sent: SettingQuery[]) => void}
 */
function noteSettingQueries({ settingQueries, savepoints }, statements, sent) {
  for (const statement of statements) {
    const [, verb, name] = SAVEPOINT.exec(statement.words.toLowerCase()) ?? [];
    if (verb === 'savepoint') savepoints.set(name, settingQueries.length);
    if (verb?.startsWith('rollback')) settingQueries.splice(savepoints.get(name) ?? Infinity);
    settingQueries.push(...sent.filter(({ args }) => args[0] === statement.sql));
  }
}

/** Yields to the event loop first, so that a retry loop in the code cannot starve the deadline's timer. @param {unknown} failure */
async function refuseAfter(failure) {
  await nextTurn();
  throw new Error(`the message has failed: ${reason(failure, 0)}`);
}

class JoinedConnection {
  /** The open explicit transaction. @type {Transaction | undefined} */
  #transaction;
  /** After a plain SET, this connection keeps its turn until its release, because the setting would affect the others. */
  #hasSettings = false;
  #hasWaitedLong = false;
  #queue = inOrder();

  /**
   * @param {InstanceType<typeof SavepointStack>} stack
   * @param {{ isTx: boolean, hasImplicitTx?: boolean }} kind The handler's `tx` is also a joined connection. Its statements get savepoints
   * only with `hasImplicitTx`, which means that the ORM also sends the code's autocommit statements through `tx`.
   */
  constructor(stack, { isTx, hasImplicitTx = false }) {
    this.stack = stack;
    this.isTx = isTx;
    this.hasImplicitTx = hasImplicitTx;
  }

  /** @param {any[]} args */
  query(args) {
    this.stack.run.joined?.pendingWork.noteQuery();
    this.stack.fence.queries.noteWrite(() => writeIn(sqlIn(args)));
    return this.#inOrder(() => this.#inTurn(args));
  }

  /** Closing a connection rolls its transaction back, and ends its settings. @param {boolean} closes */
  release(closes) {
    const { stack } = this;
    const released = this.#inOrder(async () => {
      if (this.#transaction && !closes) this.#fail(LEFT_OPEN);
      if (this.#transaction) await this.#inTurn(['ROLLBACK']);
      if (this.#hasSettings && closes) {
        const sql = stack.sessionSettings.reset();
        if (!stack.isOver && !stack.isAborted) await stack.exclusively(() => stack.control(sql));
      }
      stack.lockTimeout.release(this, closes);
      stack.endTurn(this);
      stack.connections.delete(this);
    });
    return released.catch(() => {});
  }

  /** @type {<T>(work: () => Promise<T>) => Promise<T>} */
  #inOrder(work) {
    return this.stack.fence.queries.waitFor(this.#queue(work));
  }

  /** @param {any[]} args */
  async #inTurn(args) {
    const { stack } = this;
    if (args[0]?.submit && !this.isTx) throw this.#fail(CURSOR);
    const statements = statementsOf(sqlIn(args));
    const words = statements.map((statement) => statement.words).join('; ');
    if (!this.isTx && /\bpg_(try_)?advisory_lock/i.test(words)) throw this.#fail(LOCK);
    // An ORM would otherwise log that it cannot roll back.
    if (ROLLBACK.test(words) && (stack.run.hasEnded || (stack.isOver && !this.#transaction))) return resultOf('ROLLBACK');
    if (stack.run.failure && this.#storesRows(statements)) await refuseAfter(stack.run.failure);
    if ((stack.isOver || stack.isAborted) && this.#postponeSettings(statements, args)) return resultOf('SET');
    if (stack.holder !== this) {
      const mayPass = stack.letsReadsPass && READ.test(words) && !args[0].submit;
      const result = mayPass && (await stack.exclusively(() => stack.letReadPass(statements[0], args)));
      if (result) return result;
      const began = Date.now();
      await stack.takeTurn(this, `a query (${writeIn(sqlIn(args)) ?? /\w*/.exec(words)?.[0].toUpperCase()})`);
      this.#hasWaitedLong = Date.now() - began >= LONG_WAIT_MS;
    }
    try {
      return await stack.exclusively(() => (statements.some(isControl) ? this.#sendOneByOne(statements) : this.#send(statements, args)));
    } finally {
      stack.letsReadsPass = Boolean(this.#transaction) && !this.#hasSettings;
      if (!this.#transaction && !this.#hasSettings) stack.endTurn(this);
    }
  }

  /** Only these are refused once the message has failed. A read may be filling a cache that later messages use. @param {Statement[]} statements */
  #storesRows(statements) {
    const hasWritten = Boolean(this.#transaction) && this.stack.written.size > 0;
    return statements.some((statement) => writesOf(statement).length > 0 || (hasWritten && COMMIT.test(statement.words)));
  }

  /**
   * The message has failed, but the code's cleanup, such as a RESET in `finally`, must still take effect. It is sent after the ROLLBACK.
   * @type {(statements: Statement[], args: any[]) => boolean}
   */
  #postponeSettings(statements, args) {
    const { settingQueries } = settingsChangedBy(statements, valuesIn(args));
    const onlySets = statements.length > 0 && settingQueries.length === statements.length;
    if (!onlySets || this.isTx || this.#transaction || this.stack.run.hasEnded) return false;
    this.stack.sessionSettings.commit(settingQueries);
    return true;
  }

  /** @type {(statements: Statement[], args: any[]) => Promise<unknown>} */
  async #send(statements, args) {
    const { stack } = this;
    this.#hasWaitedLong = false;
    if (this.isTx) for (const statement of statements) stack.fence.queries.checkRollback(statement);
    else if (statements.some(mayWrite)) stack.fence.queries.share();
    if (!this.isTx && !this.#transaction) stack.lockTimeout.begin();
    stack.lockTimeout.note(this, statements, valuesIn(args));
    if (this.isTx && !this.#transaction) return this.#sendOnTx(statements, args);

    const transaction = this.#transaction ?? newTransaction();
    for (const statement of statements) {
      const table = await stack.temporaryTables.findStale(statement, transaction, (sql) => stack.control(sql));
      if (table) throw this.#fail(`the temporary table ${table} ${STALE_ROWS}`);
    }
    const { localSettings } = transaction;
    const { localNames, unreadable, settingQueries } = settingsChangedBy(statements, valuesIn(args));
    if (unreadable) stack.run.warn(UNREADABLE_NAME, caller(stack.connections.get(this)));
    this.#hasSettings ||= !this.isTx && settingQueries.some(({ changes }) => changes.some(mayAffectRows));
    await localSettings.remember(localNames, (sql) => stack.control(sql));
    const send = () =>
      localSettings.rememberAround(
        unreadable ?? [],
        (query) => stack.send(query),
        () => stack.send(args),
      );
    if (this.#transaction) {
      await stack.sessionSettings.remember(settingQueries, async (sql) => sql && stack.control(sql));
      for (const { table } of statements.flatMap(writesOf)) stack.written.add(table.toLowerCase());
      const result = await send().finally(() => (stack.restoreSql = localSettings.restoreSql));
      noteSettingQueries(transaction, statements, settingQueries);
      return result;
    }
    await stack.sessionSettings.remember(settingQueries, (sql) => stack.begin(sql));
    const result = await stack.endStatement(send()).catch((error) => {
      stack.lockTimeout.end(false);
      throw error;
    });
    stack.lockTimeout.end(true);
    stack.hasUncheckedWrites ||= statements.some(mayWrite);
    stack.sessionSettings.commit(settingQueries);
    if (localSettings.restoreSql) await stack.control(localSettings.restoreSql);
    return result;
  }

  /** @type {(statements: Statement[], args: any[]) => Promise<unknown>} */
  async #sendOnTx(statements, args) {
    const { stack } = this;
    stack.mayHaveIncompleteRows ||= statements.some(mayWrite);
    // A savepoint command gets no savepoint of ours around it, because releasing ours would also release the code's.
    if (this.hasImplicitTx && !args[0].submit && !statements.some(({ words }) => SAVEPOINT.test(words.toLowerCase()))) {
      await stack.begin();
      return stack.endStatement(stack.send(args));
    }
    try {
      stack.isAborted = false;
      return await stack.send(args);
    } catch (error) {
      stack.isAborted = true;
      throw error;
    }
  }

  /** @param {Statement[]} statements */
  async #sendOneByOne(statements) {
    const results = [];
    for (const statement of statements) {
      if (!this.#transaction && writesOf(statement).length) throw this.#fail(MIXED);
      results.push(await (isControl(statement) ? this.#control(statement) : this.#send([statement], [statement.sql])));
    }
    return results.length > 1 ? results : results[0];
  }

  /** Translates BEGIN, SET TRANSACTION, COMMIT and ROLLBACK. @param {Statement} statement */
  async #control({ sql, words }) {
    const { stack } = this;
    const transaction = this.#transaction;
    if (BEGIN.test(words)) {
      if (transaction && this.isTx) throw this.#fail(TWICE);
      if (!transaction) {
        stack.lockTimeout.begin();
        await stack.beginTransaction();
      }
      this.#transaction ??= newTransaction();
      return this.#setModes(words).then(() => resultOf('BEGIN'));
    }
    // Outside of a transaction, the server would ignore these statements. On `tx`, we send them, so that they are refused as usual.
    if (!transaction) return this.isTx ? stack.fence.send([sql]) : resultOf(words.split(/\s/)[0].toUpperCase());
    if (MODES.test(words)) return this.#setModes(words).then(() => resultOf('SET'));
    this.#transaction = undefined;
    if (COMMIT.test(words)) return this.#commit(transaction);
    if (this.#hasWaitedLong) this.#fail(GAVE_UP);
    stack.lockTimeout.end(false);
    await stack.rollBack();
    return resultOf('ROLLBACK');
  }

  /** @param {Transaction} transaction */
  async #commit({ localSettings, settingQueries, isReadOnly = false }) {
    const { stack } = this;
    try {
      await stack.commit(localSettings.restoreSql, isReadOnly);
    } catch (error) {
      stack.lockTimeout.end(false);
      if (!stack.run.hasEnded) await stack.rollBack();
      // After an error, the server treats a COMMIT as a ROLLBACK.
      if (hasState(error, /^25P02$/)) return resultOf('ROLLBACK');
      throw error;
    }
    stack.lockTimeout.end(true);
    stack.sessionSettings.commit(settingQueries);
    return resultOf('COMMIT');
  }

  /** @param {string} words */
  async #setModes(words) {
    const { stack } = this;
    const level = levelOf(words);
    if (isStronger(level, 'read committed') && isStronger(level, first(await stack.control('SHOW transaction_isolation')))) {
      throw this.#fail(`a transaction in the handler requires ${level}: call createInbox with the option isolationLevel: '${level}'`);
    }
    if (!/\bread\s+only\b/i.test(words)) return;
    if (this.#transaction) this.#transaction.isReadOnly = true;
    await stack.control('SET TRANSACTION READ ONLY');
  }

  /** @param {string} why */
  #fail(why) {
    return this.stack.run.fail(why, caller(this.stack.connections.get(this)));
  }
}

module.exports = { JoinedConnection };
