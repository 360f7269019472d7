'use strict';

// Runs a message's transaction for createInbox: BEGIN, the claim, the handler, the proof, COMMIT. The server refuses a COMMIT
// without the proof, so a handler that we have given up can never commit.

const { isPlain } = require('../key/key');
const { RESERVE_MS } = require('../record/messages');
const { Duplicate, hasState, isDisconnect, withFix } = require('../ground/errors');
const { claimMessageSql } = require('./claim-sql');
const { first, schema } = require('../ground/sql');
const { isPastClaim } = require('../record/state');
const { Late, within } = require('../ground/deadline');

/** @import { Adapter } from '../../index.js' */
/** @import { Connection, Driver } from '../clients/driver.js' */
/** @import { PostgresInvocation, Next, Worker } from '../batch/invocation.js' */
/** @import { Message } from '../record/messages.js' */
/** @import { Attempt } from '../record/state.js' */

/**
 * What one function of the user's keeps between its invocations.
 * @typedef {object} Handler
 * @property {(message: Message, tx: any, invocation: PostgresInvocation) => Promise<unknown>} run
 * @property {boolean} looksForWrites Whether we still want to know if it writes through `tx`.
 * @property {Set<Message>} undiscarded The stopped messages whose handlers still hold a connection of the pool.
 */

/** How long the next message's claim waits for another delivery. The answer to this message's COMMIT waits with it. */
const NEXT_WAIT_MS = 5;

/** How often we try to claim. Connections of the pool may have died while the function was frozen. */
const TRIES = 3;

const NOTHING_WRITTEN =
  'a handler has written nothing through tx, and its message is done. If it should write, check that it awaits its queries, and that it ' +
  'uses tx: a write through db can happen twice';

const PROOF_FIX = "the COMMIT was refused; if the handler changes the role, grant that role USAGE on the inbox's schema";

const CANNOT_DISCARD =
  'the adapter cannot discard the connection of a handler that was stopped, so the pool lacks it until that handler ends; give the ' +
  'adapter a function `discard`';

/** The steps of one attempt that are the same for all clients. */
class Steps {
  /** @type {Attempt} */
  attempt = { stage: 'opening' };
  #transactionId = '';

  /**
   * @param {PostgresInvocation} invocation
   * @param {Handler} handler
   * @param {Message} message
   */
  constructor(invocation, handler, message) {
    this.invocation = invocation;
    this.handler = handler;
    this.message = message;
  }

  /** @type {(message: Message, limit: number, waitMs?: number) => string} */
  claimSql(message, limit, waitMs = this.invocation.settings.claimWaitMs) {
    // The server ends the transaction a little later than we stop waiting.
    return claimMessageSql(this.invocation.consumer, message, { leftMs: limit + RESERVE_MS, waitMs, callerCommits: false });
  }

  /**
   * Calls `begin` again if its connection was dead before the claim.
   * @template T
   * @param {() => PromiseLike<T>} begin
   */
  async insist(begin) {
    const { attempt } = this;
    for (let tries = 1; ; tries += 1) {
      try {
        return await begin();
      } catch (error) {
        if (isPastClaim(attempt) || attempt.wasStopped) throw error;
        // A connection that the pool has got back in the middle of a transaction is rolled back by now.
        if (tries < TRIES && (isDisconnect(error) || hasState(error, /^(25000|25P02)$/))) continue;
        attempt.claimError = error;
        throw withFix(error);
      }
    }
  }

  /**
   * Runs the handler if the claim has answered with its transaction's id. Returns the SQL that proves that transaction.
   * @type {(id: unknown, tx: unknown) => Promise<string>}
   */
  async handle(id, tx) {
    const { attempt, message } = this;
    if (attempt.wasStopped) throw attempt.error;
    if (!/^(\d+|duplicate)$/.test(String(id))) throw new TypeError("the adapter's `query` must return the query's result");
    attempt.stage = id === 'duplicate' ? 'known' : 'claimed';
    if (attempt.stage === 'known') throw new Duplicate();
    this.#transactionId = String(id);
    if (!message.isIgnored) await this.handler.run(message, tx, this.invocation);
    if (attempt.wasStopped) throw attempt.error;
    if (this.invocation.context?.lambdaInbox?.failsBeforeCommit) throw new Error('the test has made it fail before the COMMIT');
    attempt.stage = 'committing';
    return `SELECT ${schema()}.prove('${id}', ${this.handler.looksForWrites && !message.isIgnored})`;
  }

  /** @param {unknown} answer */
  proven(answer) {
    if (answer === 'nothing' && this.handler.looksForWrites) {
      this.invocation.log('warn', NOTHING_WRITTEN, { message_id: this.message.record.messageId });
    }
    if (answer !== 'proven') this.handler.looksForWrites = false;
  }

  /**
   * Waits for a message's work. The handler has `limit`, and a COMMIT that has begun has all the time that is left.
   * @type {(limit: number, work: Promise<void>, giveUp: () => void) => Promise<void>}
   */
  async supervise(limit, work, giveUp) {
    const { attempt } = this;
    try {
      await within(limit, work).catch(async (error) => {
        if (!(error instanceof Late)) throw error;
        if (attempt.stage === 'committing') return within(this.invocation.ends - RESERVE_MS / 2 - Date.now(), work);
        const what = isPastClaim(attempt) ? 'the handler was stopped' : 'the database or its pool gave no connection and claim';
        Object.assign(attempt, { wasStopped: true, error: new Error(`${what} after ${Math.round(limit)} ms`) });
        giveUp();
        await this.#cancel();
        throw attempt.error;
      });
    } catch (error) {
      if (error instanceof Duplicate) return;
      attempt.error = (attempt.stage === 'committing' ? withFix(error, PROOF_FIX) : error) ?? new Error('it was rejected without a reason');
    }
  }

  /** The server does not notice a closed socket while a query runs, and that query keeps the transaction's locks. */
  async #cancel() {
    const transactionId = this.#transactionId;
    if (!transactionId) return;
    const sql = `SELECT CAST(count(pg_cancel_backend(pid)) AS text) FROM pg_stat_activity WHERE backend_xid = xid(CAST('${transactionId}' AS xid8))`;
    // If it fails, the transaction's own timeouts end the query.
    await within(RESERVE_MS / 4, this.invocation.form.query(sql)).catch(() => {});
  }
}

/**
 * For an ORM, which sends BEGIN and COMMIT itself. That its transaction resolves proves nothing, so the table is asked afterwards.
 * @type {(adapter: Adapter<any>, invocation: PostgresInvocation, handler: Handler) => Worker}
 */
function adapterWorker(adapter, invocation, handler) {
  return {
    async attempt(message, limit) {
      const steps = new Steps(invocation, handler, message);
      const { attempt } = steps;
      let giveUp = () => {};
      /** @type {{ error: unknown } | undefined} */
      let failure;
      /** @param {unknown} tx */
      const work = async (tx) => {
        if (attempt.wasStopped) throw attempt.error;
        const discarded = new Promise((_, reject) => {
          giveUp = () => {
            // A ROLLBACK would give the connection to others, while the handler can still use it.
            if (!adapter.discard) {
              handler.undiscarded.add(message);
              return invocation.log('warn', CANNOT_DISCARD, { message_id: message.record.messageId });
            }
            // The discard may fail because it has worked.
            (async () => adapter.discard?.(tx))()
              .catch(() => {})
              .then(() => reject(attempt.error));
          };
        });
        const claim = async () => steps.handle(first(await adapter.query(steps.claimSql(message, limit), tx)), tx);
        try {
          const proof = await Promise.race([claim(), discarded]);
          steps.proven(first(await adapter.query(proof, tx)));
        } catch (error) {
          // If its ROLLBACK fails too, an ORM may report only that.
          failure = { error };
          throw error;
        } finally {
          giveUp = () => {};
        }
      };
      const run = async () => {
        failure = undefined;
        try {
          await adapter.transaction(work, { timeoutMs: Math.ceil(limit + RESERVE_MS) });
        } catch (error) {
          failure ??= { error };
        }
        handler.undiscarded.delete(message);
        if (failure) throw failure.error;
      };
      await steps.supervise(limit, steps.insist(run), () => giveUp());
      return attempt;
    },
  };
}

/**
 * For a plain driver. BEGIN goes with the claim, and the proof and the COMMIT go with the next message's claim. If that query
 * succeeds, the message has committed. If it fails, we do not know which part did, so the table is asked.
 * @type {(driver: Driver, invocation: PostgresInvocation, handler: Handler) => Worker}
 */
function driverWorker(driver, invocation, handler) {
  /**
   * The claim that was sent behind the last COMMIT.
   * @type {{ message: Message, connection: Connection, id: unknown } | undefined}
   */
  let carried;
  /** @type {(connection: Connection) => Promise<void>} */
  const rollBack = (connection) => within(RESERVE_MS / 4, connection.run('ROLLBACK')).then(connection.release, connection.discard);
  const close = async () => {
    const connection = carried?.connection;
    carried = undefined;
    if (connection) await rollBack(connection);
  };
  return {
    close,
    async attempt(message, limit, next) {
      const steps = new Steps(invocation, handler, message);
      const { attempt } = steps;
      if (carried?.message !== message) await close();
      let { connection, id } = carried ?? {};
      carried = undefined;
      /** @type {ReturnType<Connection['lend']> | undefined} */
      let lent;
      /** Whoever takes the connection gives it back. */
      const take = () => {
        const taken = connection;
        connection = undefined;
        lent?.close();
        return taken;
      };
      const begin = async () => {
        take()?.discard();
        const opened = await driver.connect();
        if (attempt.wasStopped) return opened.release();
        connection = opened;
        id = first(await opened.run(`BEGIN; ${steps.claimSql(message, limit)}`));
      };
      const work = async () => {
        if (!connection) await steps.insist(begin);
        const own = connection;
        if (!own) throw attempt.error;
        lent = own.lend();
        const proof = await steps.handle(id, lent.tx).finally(lent.close);
        const following = chainable(next());
        const claim = following ? `; BEGIN; ${steps.claimSql(following.message, following.limit, NEXT_WAIT_MS)}` : '';
        const [answer, nextId] = (await own.run(`${proof}; COMMIT${claim}`)).map(first);
        // We have stopped waiting, and have closed the connection.
        if (!take()) return;
        steps.proven(answer);
        attempt.stage = 'committed';
        if (following) carried = { message: following.message, connection: own, id: nextId };
        else own.release();
      };
      await steps.supervise(limit, work(), () => take()?.discard());
      const left = take();
      if (left) await rollBack(left);
      return attempt;
    },
  };
}

/**
 * The server reads the whole query before it runs any of it. If its encoding lacked a character of the next key, the COMMIT
 * would fail too.
 * @type {(next: ReturnType<Next>) => ReturnType<Next>}
 */
function chainable(next) {
  const { key, record } = next?.message ?? {};
  return key && isPlain(key.source + key.id + record?.messageId) ? next : undefined;
}

module.exports = { adapterWorker, driverWorker };
