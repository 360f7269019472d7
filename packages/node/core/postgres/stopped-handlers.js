'use strict';

// Keeps exactlyOnce from ending a transaction under a handler that still runs. We cannot stop that handler, so the rest of its work
// would commit without the key. Our ROLLBACK, the next handler's ROLLBACK and the server's timeouts can all end it.

const { RESERVE_MS } = require('../record/messages');
const { isBeforeClaim } = require('../record/state');
const { clock } = require('../ground/clock');
const { hasState, printable } = require('../ground/errors');
const { first } = require('../ground/sql');
const { endsWithin, within } = require('../ground/deadline');

/** @import { Run } from '../../index.js' */
/** @import { Log } from '../ground/log.js' */
/** @import { Attempt } from '../record/state.js' */

const SHARED =
  'all messages share one connection, so they run one at a time, and a handler that hangs makes the process exit: use new Pool(...) in ' +
  'place of new Client(...), and take a connection from it for each message';
const POSTGRES_3 =
  'version 3 of postgres.js can reconnect in the middle of a transaction and commit the rest without the key. Because the inbox has to ' +
  'guard against that, a slow handler keeps the others waiting, and one that hangs makes the process exit. To upgrade, run npm install ' +
  'postgres@4';
const STUCK =
  'a handler is still running and no other connection is safe to use, so the process is exiting and the whole batch will be redelivered. Set ' +
  'a timeout on remote calls, and use a pool with more connections than `concurrency`';
const ENDED = "another handler ended this claim's transaction; each handler needs a connection of its own";

const WHERE_AM_I = "SELECT concat(pg_backend_pid(), ' ', extract(epoch FROM now()))";
const HAS_WRITTEN = 'SELECT CAST(pg_current_xact_id_if_assigned() IS NOT NULL AS text)';

/**
 * The handlers of this process that have not ended. `isApart` if the handler was stopped, and `query` has answered from outside of its
 * transaction.
 * @type {Map<Attempt, { messageId: string, guard: Guard, ended: Promise<unknown>, isApart?: boolean }>}
 */
const running = new Map();

/** What one function of the user's has found out about its connections. */
class Guard {
  /**
   * Whether `query` and the handlers use one connection. Undefined until we have had a reason to ask.
   * @type {boolean | undefined}
   */
  isShared;
  #noteApart = () => {};
  /** Resolves once we know that they do not. */
  isKnownApart = new Promise((resolve) => (this.#noteApart = () => resolve(undefined)));
  #isPostgres3 = false;
  #query;
  #log;

  /**
   * @param {Run} query
   * @param {Log} log
   */
  constructor(query, log) {
    this.#query = query;
    this.#log = log;
  }

  /** Our own handlers that run, and the stopped ones of other consumers, which may have the same client. */
  get #running() {
    return [...running].filter(([{ wasStopped }, { guard }]) => guard === this || wasStopped);
  }

  /** Whether no handler may be given up, neither by us nor by the server. */
  get isUnsafe() {
    return Boolean(this.isShared) || this.#isPostgres3;
  }

  /** @type {(sql: string, ends: number) => Promise<unknown>} */
  async query(sql, ends) {
    return this.notice(await within(Math.max(ends - RESERVE_MS / 2 - clock.now(), RESERVE_MS / 2), this.#query(sql)));
  }

  /** Recognises version 3 of postgres.js by a result. Version 4 has these properties on the prototype. @param {unknown} result */
  notice(result) {
    if (!this.#isPostgres3 && Array.isArray(result) && ['state', 'command', 'columns'].every((name) => Object.hasOwn(result, name))) {
      this.#isPostgres3 = true;
      this.#log('warn', POSTGRES_3);
    }
    return result;
  }

  /** Ends what a handler has left open on the connection of `query`, unless a handler may be at work there. @param {number} ends */
  async rollBack(ends) {
    if (this.isShared !== false && this.#running.some(([attempt, { isApart }]) => !isBeforeClaim(attempt) && !isApart)) return;
    // If it fails, the next query on this connection fails too, and that one is reported.
    await this.query('ROLLBACK', ends).catch(() => {});
  }

  /**
   * Runs a handler, and knows of it until it has ended.
   * @type {(attempt: Attempt, messageId: string, handle: () => unknown) => Promise<void>}
   */
  async watch(attempt, messageId, handle) {
    let end = () => {};
    running.set(attempt, { messageId, guard: this, ended: new Promise((resolve) => (end = () => resolve(undefined))) });
    attempt.isRunning = true;
    try {
      await handle();
    } finally {
      attempt.isRunning = false;
      running.delete(attempt);
      end();
    }
  }

  /** Whether several handlers run on one connection. None of them may claim then. */
  get isCrowded() {
    return Boolean(this.isShared) && this.#running.length > 1;
  }

  /** Whether a handler must wait for `compare` after its claim. @param {boolean} mayOverlap Whether another can start before it ends. */
  mustCompare(mayOverlap) {
    return this.isShared === undefined && (mayOverlap || this.#running.length > 1);
  }

  /**
   * Finds out whether `query` runs in the transaction of `run`. One connection answers in order, so `query` has another connection if
   * `run` answers twice before it.
   * @param {Run} run
   * @param {import('node:async_hooks').AsyncResource} outside In the handler's own context, an ORM may add `query` to the transaction.
   */
  async compare(run, outside) {
    /** @type {(ask: Run) => Promise<string>} */
    const whereIs = async (ask) => {
      try {
        return String(first(await ask(WHERE_AM_I)));
      } catch (error) {
        // A second claim on one connection fails the whole transaction.
        return hasState(error, /^25P02$/) ? 'failed' : '';
      }
    };
    /** @type {string | undefined} */
    let ours;
    outside.runInAsyncScope(() => whereIs(this.#query)).then((answer) => (ours = answer));
    const [theirs, again] = [await whereIs(run), await whereIs(run)];
    const [ourSession, theirSession] = [ours, theirs].map((it) => it?.match(/^\d*/)?.[0]);
    if (theirs && ours === theirs) this.#noteShared();
    // An error proves nothing.
    if (!theirSession) return;
    if (ourSession === theirSession && (ours !== theirs || again !== theirs)) throw new Error(ENDED);
    if (ourSession !== '') this.isShared ??= false;
    if (this.isShared === false) this.#noteApart();
  }

  /**
   * Waits until `query` and the next handler can work without harm to a handler that still runs. `last` has just had its turn. If the
   * time is up first, the process ends on Lambda, because nothing else stops a handler and frees its connection.
   * @type {(ends: number, last?: Attempt) => Promise<void>}
   */
  async makeWay(ends, last) {
    const stopped = last && running.get(last);
    if (!stopped && !(this.isShared && this.#running.length)) return;
    const wait = async () => {
      if (stopped && !this.isUnsafe) stopped.isApart = await Promise.race([this.#isOutside(), stopped.ended.then(() => false)]);
      if (!stopped?.isApart) await stopped?.ended;
      if (this.isShared) await Promise.all(this.#running.map(([, { ended }]) => ended));
    };
    if ((await endsWithin(ends - RESERVE_MS / 2 - clock.now(), wait())) || !process.env.AWS_LAMBDA_FUNCTION_NAME) return;
    const ids = this.#running.map(([, { messageId }]) => printable(messageId));
    this.#log('error', `${STUCK}. Still running: ${ids.join(', ')}`);
    process.exit(1);
  }

  /** Whether `query` answers from outside of any claim's transaction. It asks twice, because a connection of a pool may have died. */
  async #isOutside() {
    const ask = async () => first(await this.#query(HAS_WRITTEN));
    const answer = await ask()
      .catch(ask)
      .catch(() => undefined);
    if (answer === 'true' && this.isShared === undefined) this.#noteShared();
    return answer === 'false' || this.isShared === false;
  }

  #noteShared() {
    if (!this.isShared) this.#log('warn', SHARED);
    this.isShared = true;
  }
}

module.exports = { Guard };
