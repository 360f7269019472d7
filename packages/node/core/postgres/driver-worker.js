'use strict';

// Runs messages on a connection that we hold. BEGIN goes with the claim, and the proof and the COMMIT go with the next message's claim.
// If that query fails and the driver cannot tell which part did, the table is asked.

const { FIRST_SAVEPOINT, UNLOCK, hasEnded, renew, rollBack } = require('../clients/driver');
const { isDisconnect } = require('../ground/errors');
const { first } = require('../ground/sql');
const { isPlain } = require('../key/key');
const { actionOf, mayBeLeftoverRole } = require('../outcome/actions');
const { claimFirst } = require('./first-claim');
const { Steps, claimSqlOf, transactionMsOf } = require('./steps');

/** @import { Next, PostgresInvocation, Worker } from '../batch/invocation.js' */
/** @import { Connection, Driver, Loan } from '../clients/driver.js' */
/** @import { Message } from '../record/messages.js' */
/** @import { Handler } from './steps.js' */

/** @typedef {{ message: Message, connection: Connection, id: unknown }} Carried A claim that was sent before its message's turn. */

/** @typedef {(message: Message, limit: number, waitMs?: number) => string} BeginSql Begins a transaction, and claims the message. */

/** How long a claim before its message's turn waits for another delivery. The answer to the previous message's COMMIT waits with it. */
const NEXT_WAIT_MS = 5;

const IN_DOUBT = 'the hook did not run, because the COMMIT was not confirmed; if the message did commit, the hook will never run';

/** @param {Handler} handler */
const sendsSavepoint = ({ rules }) => Boolean(rules.beginsWithSavepoint);

/** @type {(driver: Driver, invocation: PostgresInvocation, handler: Handler) => Worker} */
function driverWorker(driver, invocation, handler) {
  /** @type {Carried | undefined} */
  let carried;
  const level = handler.level ?? driver.level;
  /** @type {BeginSql} */
  const beginSql = (message, limit, waitMs) => {
    const begin = level ? `BEGIN ISOLATION LEVEL ${level}` : 'BEGIN';
    const savepoint = sendsSavepoint(handler) ? `; SAVEPOINT ${FIRST_SAVEPOINT}` : '';
    const how = { leftMs: transactionMsOf(invocation, handler, limit), waitMs, callerBegan: false };
    return `${begin}; ${claimSqlOf(invocation, message, how)}${savepoint}`;
  };
  const close = async () => {
    const connection = carried?.connection;
    carried = undefined;
    await rollBack(connection);
  };
  return {
    close,
    async claimAhead(message, limit) {
      const { claim, outage } = await claimFirst(driver, invocation.ends, () => beginSql(message, limit(), NEXT_WAIT_MS));
      carried = claim && { message, ...claim };
      return outage;
    },
    async attempt(message, limit, next) {
      if (carried?.message !== message) await close();
      const steps = new Steps(invocation, handler, message, limit);
      carried = await new Transaction(driver, steps, beginSql, carried).run(limit, next);
      return steps.attempt;
    },
  };
}

class Transaction {
  /** @type {Connection | undefined} */
  #connection;
  /** @type {Carried | undefined} */
  #following;
  #id;
  #beginSql;

  /**
   * @param {Driver} driver
   * @param {InstanceType<typeof Steps>} steps
   * @param {BeginSql} beginSql
   * @param {Carried} [carried]
   */
  constructor(driver, steps, beginSql, carried) {
    this.driver = driver;
    this.steps = steps;
    this.#connection = carried?.connection;
    this.#id = carried?.id;
    this.#beginSql = beginSql;
  }

  /** @type {(limit: number, next: Next) => Promise<Carried | undefined>} */
  async run(limit, next) {
    const { steps } = this;
    await steps.supervise(limit, this.#work(limit, next), () =>
      steps.attempt.stage === 'opening' ? this.#renew() : this.#take()?.discard(),
    );
    await rollBack(this.#take(), steps.hasSessionLock);
    await steps.finish();
    return this.#following;
  }

  /** @type {(limit: number, next: Next) => Promise<void>} */
  async #work(limit, next) {
    const { steps } = this;
    if (!this.#connection) await steps.claimWithRetry(() => this.#begin(limit));
    steps.claimed(this.#id);
    /** @type {Loan['hooks']} */
    const hooks = [];
    const commit = () =>
      this.#commit(hooks.length || steps.hasLateWork || this.driver.needsItBack?.() ? () => undefined : next).catch((error) => {
        if (hooks.length && steps.attempt.stage === 'committing' && isDisconnect(error)) steps.logHook(IN_DOUBT);
        throw error;
      });
    await this.#connection?.lend({
      handle: (...lent) => steps.handle(...lent),
      commit,
      rollBack: () => rollBack(this.#take(), steps.hasSessionLock),
      timeoutMs: Math.ceil(transactionMsOf(steps.invocation, steps.handler, limit)),
      hasSavepoint: sendsSavepoint(steps.handler),
      hooks,
    });
    await steps.runHooks(hooks);
  }

  /** @param {number} limit */
  async #begin(limit) {
    const { steps } = this;
    const connection = await this.driver.connect();
    if (steps.attempt.wasStopped) return connection.release();
    this.#connection = connection;
    try {
      this.#id = first(await connection.run(this.#beginSql(steps.message, limit)));
    } catch (error) {
      if (actionOf('claim', error) === 'reconnect') this.#renew();
      else if (mayBeLeftoverRole(error)) this.#take()?.discard();
      throw error;
    }
  }

  /** @param {Next} next */
  async #commit(next) {
    const [steps, connection] = [this.steps, this.#connection];
    if (!connection) throw hasEnded();
    const proof = steps.beginCommit();
    const following = connection.isStale?.() ? undefined : chainable(next());
    const claim = following ? `; ${this.#beginSql(following.message, following.limit, NEXT_WAIT_MS)}` : '';
    const unlock = steps.hasSessionLock ? `COMMIT AND CHAIN; ${UNLOCK}; ` : '';
    const rows = await connection.run(`${proof}; ${unlock}COMMIT${claim}`).catch((error) => {
      if (!connection.hasCommitted?.()) throw error;
    });
    // We have stopped waiting, and have given the connection up.
    if (!this.#take()) return;
    steps.committed();
    if (!rows) return rollBack(connection);
    steps.proven(first(rows[0]));
    if (following) this.#following = { message: following.message, connection, id: first(rows.at(-1)) };
    else connection.release();
  }

  #renew() {
    const connection = this.#take();
    if (connection) renew(this.driver, connection);
  }

  /** Whoever takes the connection gives it back. */
  #take() {
    const connection = this.#connection;
    this.#connection = undefined;
    return connection;
  }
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

module.exports = { driverWorker };
