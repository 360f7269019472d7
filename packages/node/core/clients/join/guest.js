'use strict';

// What a joined handler takes for a connection of its own. Each of its transactions is a savepoint, and so is each statement outside
// of one: programs rely on it that such a statement can fail without harm.

const { hasState } = require('../../ground/errors');
const { inOrder } = require('../../ground/in-order');
const { caller } = require('../../ground/place');
const { first } = require('../../ground/sql');
const { resultOf } = require('../fence');
const { isStronger, levelOf } = require('../isolation');
const { mayWrite, sqlIn, statementsOf, writeIn, writesOf } = require('../statement');
const { LocalSettings, setsForSession } = require('./settings');

/** @import { Statement } from '../statement.js' */
/** @import { Shared } from './shared.js' */

const BEGIN = /^(begin|start\s+transaction)\b/i;
const COMMIT = /^(commit|end)(\s+(work|transaction))?$/i;
const ROLLBACK = /^(rollback|abort)(\s+(work|transaction))?$/i;
const MODES = /^set\s+transaction\s+(?!snapshot)/i;

/** @param {Statement} statement */
const isControl = ({ words }) => [BEGIN, COMMIT, ROLLBACK, MODES].some((it) => it.test(words));

const CURSOR = 'a cursor, a stream or COPY cannot join: run it on tx, or if it only reads, in inbox.outside()';
const LOCK = 'a lock of the session would end before the message commits: use pg_advisory_xact_lock in a transaction';
const GAVE_UP =
  'a transaction has given up while it waited for its turn: await one transaction after the other, or with Prisma raise maxWait';
const MIXED = 'one query has both a transaction and a write outside of it, which cannot join: send them as two queries';
const TWICE = 'the handler has begun two transactions on tx at once: take a connection of the pool for each';
const LEFT_OPEN = "a connection went back to the pool in an open transaction: send BEGIN and COMMIT on one client of the pool's connect()";

/** If a transaction has waited so long, and then only rolls back, its client has timed out. Alone it would have run. */
const LONG_WAIT_MS = 1000;

class Guest {
  /** It is there while a transaction is open. @type {InstanceType<typeof LocalSettings> | undefined} */
  #transaction;
  /** It then keeps its turn, because the others would work with them too. */
  #hasSettings = false;
  #hasWaitedLong = false;
  #queue = inOrder();

  /**
   * @param {InstanceType<typeof Shared>} shared
   * @param {{ isTx: boolean }} kind `tx` takes turns too, and its statements get no savepoints.
   */
  constructor(shared, { isTx }) {
    this.shared = shared;
    this.isTx = isTx;
  }

  /** @param {any[]} args */
  query(args) {
    return this.#inOrder(() => this.#inTurn(args));
  }

  /** @param {unknown} closes Closing a connection rolls its transaction back. */
  release(closes) {
    const released = this.#inOrder(async () => {
      if (this.#transaction && !closes) this.#fail(LEFT_OPEN);
      if (this.#transaction) await this.#inTurn(['ROLLBACK']);
      this.shared.leave(this);
      this.shared.guests.delete(this);
    });
    return released.catch(() => {});
  }

  /** @type {<T>(work: () => Promise<T>) => Promise<T>} */
  #inOrder(work) {
    return this.shared.fence.queries.waitFor(this.#queue(work));
  }

  /** @param {any[]} args */
  async #inTurn(args) {
    const { shared } = this;
    if (args[0]?.submit && !this.isTx) throw this.#fail(CURSOR);
    const statements = statementsOf(sqlIn(args));
    const words = statements.map((it) => it.words).join('; ');
    if (!this.isTx && /\bpg_(try_)?advisory_lock/i.test(words)) throw this.#fail(LOCK);
    // An ORM would otherwise log that it cannot roll back.
    if (shared.isOver && ROLLBACK.test(words)) return resultOf('ROLLBACK');
    if (shared.holder !== this) {
      const mayPass =
        shared.letsReadsPass && /^\(*(select|with|show)\b(?!.*(;|set_config|advisory|pg_notify))/is.test(words) && !args[0].submit;
      const passed = mayPass && (await shared.exclusively(() => shared.pass(words, args)));
      if (passed) return passed;
      const began = Date.now();
      await shared.takeTurn(this, `a query (${writeIn(sqlIn(args)) ?? /\w*/.exec(words)?.[0].toUpperCase()})`);
      this.#hasWaitedLong = Date.now() - began >= LONG_WAIT_MS;
    }
    try {
      return await shared.exclusively(() => (statements.some(isControl) ? this.#oneByOne(statements) : this.#send(statements, args)));
    } finally {
      shared.letsReadsPass = Boolean(this.#transaction) && !this.#hasSettings;
      if (!this.#transaction && !this.#hasSettings) shared.leave(this);
    }
  }

  /** @type {(statements: Statement[], args: any[]) => Promise<unknown>} */
  async #send(statements, args) {
    const { shared } = this;
    this.#hasWaitedLong = false;
    if (this.isTx) for (const statement of statements) shared.fence.queries.checkRollback(statement);
    else if (statements.some(mayWrite)) shared.fence.queries.share();
    if (this.isTx && !this.#transaction) return shared.send(args);
    const values = args[1] ?? args[0].values;
    this.#hasSettings ||= !this.isTx && statements.some((it) => setsForSession(it, values));
    const settings = this.#transaction ?? new LocalSettings();
    await settings.remember(statements, values, (sql) => shared.control(sql));
    if (this.#transaction) {
      shared.restoreSql = settings.restoreSql;
      for (const { table } of statements.flatMap(writesOf)) shared.written.add(table.toLowerCase());
      return shared.send(args);
    }
    await shared.begin();
    const result = await shared.send(args).catch(async (error) => {
      // If this fails, so does the message.
      await shared.undo().catch(() => {});
      throw error;
    });
    shared.keep();
    if (settings.restoreSql) await shared.control(settings.restoreSql);
    return result;
  }

  /** @param {Statement[]} statements */
  async #oneByOne(statements) {
    const results = [];
    for (const statement of statements) {
      if (!this.#transaction && writesOf(statement).length) throw this.#fail(MIXED);
      results.push(await (isControl(statement) ? this.#control(statement) : this.#send([statement], [statement.sql])));
    }
    return results.length > 1 ? results : results[0];
  }

  /** @param {Statement} statement */
  async #control({ sql, words }) {
    const [shared, open] = [this.shared, this.#transaction];
    if (BEGIN.test(words)) {
      if (open && this.isTx) throw this.#fail(TWICE);
      if (!open) await shared.begin();
      this.#transaction ??= new LocalSettings();
      return this.#setModes(words).then(() => resultOf('BEGIN'));
    }
    // The server ignores these outside of a transaction. On `tx`, it refuses them.
    if (!open) return this.isTx ? shared.fence.send([sql]) : resultOf(words.split(/\s/)[0].toUpperCase());
    if (MODES.test(words)) return this.#setModes(words).then(() => resultOf('SET'));
    this.#transaction = undefined;
    try {
      if (COMMIT.test(words)) return await shared.control(`RELEASE inbox_joined; ${open.restoreSql}`).then(() => resultOf('COMMIT'));
    } catch (error) {
      // After an error, the server takes a COMMIT for a ROLLBACK.
      if (!hasState(error, /^25P02$/)) throw error;
    }
    if (this.#hasWaitedLong) this.#fail(GAVE_UP);
    else await shared.undo();
    return resultOf('ROLLBACK');
  }

  /** @param {string} words */
  async #setModes(words) {
    const [shared, level] = [this.shared, levelOf(words)];
    if (isStronger(level, 'read committed') && isStronger(level, first(await shared.control('SHOW transaction_isolation')))) {
      throw this.#fail(`a transaction of the handler asks for ${level}: give createInbox the option isolationLevel: '${level}'`);
    }
    if (/\bread\s+only\b/i.test(words)) await shared.control('SET TRANSACTION READ ONLY');
  }

  /** @param {string} why */
  #fail(why) {
    return this.shared.run.fail(why, caller(this.shared.guests.get(this)));
  }
}

module.exports = { Guest };
