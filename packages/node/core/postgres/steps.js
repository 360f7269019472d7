'use strict';

// The steps of one attempt that are the same for all clients.

const { HookQueries } = require('../clients/hooks');
const { Run } = require('../clients/run');
const { RESERVE_MS } = require('../record/messages');
const { actionOf } = require('../outcome/actions');
const { clock } = require('../ground/clock');
const { Duplicate, hasState, reason, withFix } = require('../ground/errors');
const { claimMessageSql } = require('./claim-sql');
const { first, literal, schema } = require('../ground/sql');
const { hasTriedToCommit, isPastClaim } = require('../record/state');
const { Late, within } = require('../ground/deadline');

/** @import { PostgresInvocation } from '../batch/invocation.js' */
/** @import { Handle } from '../clients/driver.js' */
/** @import { Message } from '../record/messages.js' */
/** @import { Attempt } from '../record/state.js' */

/**
 * What one function of the user's keeps between its invocations.
 * @typedef {object} Handler
 * @property {(run: InstanceType<typeof Run>, message: Message, invocation: PostgresInvocation, lent: Parameters<Handle>) => Promise<void>} run
 * @property {import('../clients/run.js').Rules} rules
 * @property {InstanceType<typeof import('./writes.js').Writes>} writes
 * @property {boolean} isBulk
 * @property {string} [level] The option isolationLevel.
 * @property {boolean} [needsAdapter] Whether its ORM has not taken a connection that we have lent it.
 */

/** How often we try to claim. Connections of the pool may have died while the function was frozen. */
const TRIES = 3;

/** The SQLSTATE with which prove_without_calls refuses a COMMIT. */
const SKIPPED_CALL = /^LI001$/;

const HOOK_WRITE =
  'an after-commit hook writes through tx. That write commits in its own transaction after the message, so a crash can lose it: move ' +
  'the write into the handler';

const PROOF_FIX = "the COMMIT was refused; if the handler changes the role, grant that role USAGE on the inbox's schema";

/**
 * The timeout that the server or the ORM applies to a transaction. It is a little longer than the turn. After the inbox's first call of
 * `once`, it lasts until the end of the invocation, because a call can extend the turn. If that first call outlasts its transaction, the
 * message fails, and its next delivery gets the stored result.
 * @type {(invocation: PostgresInvocation, handler: Handler, limit: number) => number}
 */
const transactionMsOf = ({ ends }, { rules }, limit) => Math.max(limit + RESERVE_MS, rules.usesOnce ? ends - clock.now() : 0);

/** @type {(invocation: PostgresInvocation, message: Message, how: { leftMs: number, waitMs?: number, callerBegan: boolean }) => string} */
function claimSqlOf({ settings }, message, { leftMs, waitMs = settings.claimWaitMs, callerBegan }) {
  return claimMessageSql(settings, message, { leftMs, waitMs, callerBegan, callerCommits: false });
}

class Steps {
  /** @type {Attempt} */
  attempt = { stage: 'opening' };
  #transactionId = '';
  /** @type {InstanceType<typeof Run> | undefined} */
  #run;
  /** @type {Parameters<Handle>[1]} */
  #queries;
  #isRetry = false;
  #began = clock.now();
  #ends;

  /**
   * @param {PostgresInvocation} invocation
   * @param {Handler} handler
   * @param {Message} message
   * @param {number} limit The handler's time.
   */
  constructor(invocation, handler, message, limit) {
    this.invocation = invocation;
    this.handler = handler;
    this.message = message;
    this.#ends = this.#began + limit;
  }

  /**
   * Calls `begin` again if its connection could not claim.
   * @template T
   * @param {() => PromiseLike<T>} begin
   */
  async claimWithRetry(begin) {
    const { attempt } = this;
    for (let tries = 1; ; tries += 1) {
      try {
        return await begin();
      } catch (error) {
        if (isPastClaim(attempt) || attempt.wasStopped) throw error;
        const action = actionOf('claim', error);
        if (action === 'reconnect' && tries < TRIES) continue;
        attempt.claimError = withFix(error);
        if (action === 'reconnect' || action === 'outage')
          attempt.obstacle = { kind: 'unserved', reason: reason(error, 0), isOutage: true };
        throw error;
      }
    }
  }

  /** Throws unless the claim has answered with its transaction's id. @param {unknown} id */
  claimed(id) {
    const { attempt } = this;
    if (attempt.wasStopped) throw attempt.error;
    if (!/^(\d+|duplicate)$/.test(String(id))) throw new TypeError("the adapter's `query` must return the query's result");
    attempt.stage = id === 'duplicate' ? 'known' : 'claimed';
    if (attempt.stage === 'known') throw new Duplicate();
    this.#transactionId = String(id);
  }

  /** @type {Handle} */
  async handle(...lent) {
    const { attempt, handler, message } = this;
    if (!message.isIgnored && !attempt.wasStopped) {
      this.#run = new Run(handler, this.invocation, message.record.messageId, () => this.#ends - clock.now());
      this.#run.transactionId = this.#transactionId;
      this.#queries = lent[1];
      this.#isRetry = handler.writes.begin(message);
      await handler.run(this.#run, message, this.invocation, lent);
    }
    if (attempt.wasStopped) throw attempt.error;
    if (this.invocation.context?.lambdaInbox?.failsBeforeCommit) throw new Error('the test forced a failure before the COMMIT');
  }

  /** From here on we cancel nothing, because a COMMIT may wait for a standby. Returns the SQL that proves the transaction. */
  beginCommit() {
    if (this.attempt.wasStopped) throw this.attempt.error;
    this.attempt.stage = 'committing';
    const values = `'${this.#transactionId}', ${!this.message.isIgnored && this.handler.writes.wantsToKnow(this.#isRetry)}`;
    if (this.handler.isBulk || this.#run?.callProgress?.hasCaughtUp) return `SELECT ${schema()}.prove(${values})`;
    return `SELECT ${schema()}.prove_without_calls(${values}, ${this.#callerSql()})`;
  }

  #callerSql() {
    const { source, id } = /** @type {import('../key/key.js').Key} */ (this.message.key);
    return [this.invocation.consumer, source, id].map(literal).join(', ');
  }

  /** This follows the rollback, because a handler that no longer calls `once` may have no spare connection. */
  async #reportSkippedCalls() {
    // No COMMIT has run, so the outcome is not in doubt.
    this.attempt.stage = 'claimed';
    const sql = `SELECT ${schema()}.mark_skipped_calls(${this.#callerSql()}, '${this.#transactionId}')`;
    try {
      const answer = JSON.parse(String(first(await this.invocation.form.write(sql))));
      if (answer.reason) this.attempt.error = new Error(answer.reason);
    } catch {
      // The message keeps its shorter error, and its next delivery tries again.
    }
  }

  /** Call it after the COMMIT. A hook that fails does not stop the others. @param {import('../clients/hooks.js').Hook[]} hooks */
  async runHooks(hooks) {
    for (const hook of hooks) {
      try {
        await hook(new HookQueries((place) => this.#run?.warn(HOOK_WRITE, place)));
      } catch (error) {
        this.logHook(error);
      }
    }
  }

  get hasSessionLock() {
    return Boolean(this.#queries?.hasSessionLock);
  }

  /** Whether a joined handler has left work that needs a connection of the pool before the next message. */
  get hasLateWork() {
    return Boolean(this.#run?.joined?.pendingWork.continuesAfterTransaction);
  }

  /** Call it after the COMMIT or ROLLBACK. It waits for that work, but at most for half of the time that later messages can spare. */
  async finish() {
    if (this.#run?.callProgress?.hasSkipped || hasState(this.attempt.error, SKIPPED_CALL)) await this.#reportSkippedCalls();
    const { ends, progress } = this.invocation;
    const now = clock.now();
    // Later messages may be somewhat slower than this one.
    const neededMs = (progress.unstarted ?? 0) * (now - this.#began) * 1.25;
    await this.#run?.joined?.finish((ends - RESERVE_MS - now - neededMs) / 2);
  }

  /** @param {unknown} error */
  logHook(error) {
    const why = error instanceof Late ? "the hook did not finish before the function's deadline" : reason(error);
    this.invocation.log('error', 'a hook after the commit has failed', { message_id: this.message.record.messageId, reason: why });
  }

  /** @param {unknown} answer */
  proven(answer) {
    if (this.#run) this.handler.writes.note(answer, this.#isRetry, this.#run);
  }

  committed() {
    this.attempt.stage = 'committed';
    this.#run?.decide(true);
  }

  /**
   * Waits for a message's work. The handler has `limit`, and a COMMIT that has begun has all the time that is left.
   * @type {(limit: number, work: Promise<void>, giveUp: () => void) => Promise<void>}
   */
  async supervise(limit, work, giveUp) {
    const { attempt } = this;
    try {
      await this.#withinTurn(limit, work).catch(async (error) => {
        if (!(error instanceof Late)) throw error;
        if (hasTriedToCommit(attempt)) return within(this.invocation.ends - RESERVE_MS / 2 - clock.now(), work);
        const what = isPastClaim(attempt) ? 'the handler was stopped' : 'could not get a connection and claim the message';
        const wait = [...(this.#run?.waits ?? [])].at(-1);
        const text = `${what} after ${Math.round(this.#ends - this.#began)} ms${wait ? `; ${wait.cause}` : ''}`;
        Object.assign(attempt, { wasStopped: true, error: new Error(text) });
        if (this.#run) this.#run.wasStopped = true;
        this.#run?.decide(false);
        giveUp();
        await this.#cancel();
        throw attempt.error;
      });
    } catch (error) {
      if (error instanceof Duplicate) return;
      if (attempt.stage === 'committed') return this.logHook(error);
      attempt.error =
        (attempt.stage === 'committing' ? withFix(error, PROOF_FIX) : error) ??
        new Error("the handler's promise was rejected without a reason");
    } finally {
      this.#run?.decide(hasTriedToCommit(attempt) && !attempt.error);
    }
  }

  /**
   * If a call of `once` is running when the turn ends, the handler gets the rest of handler time, so that the outcome becomes known.
   * @type {(limit: number, work: Promise<void>) => Promise<void>}
   */
  async #withinTurn(limit, work) {
    try {
      await within(limit, work);
    } catch (error) {
      if (!(error instanceof Late) || !this.invocation.calls?.isRunningIn(this.#run)) throw error;
      this.#ends = this.invocation.ends - RESERVE_MS;
      await within(this.#ends - clock.now(), work);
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

module.exports = { Steps, claimSqlOf, transactionMsOf };
