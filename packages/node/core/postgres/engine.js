'use strict';

// The steps of one invocation on Postgres. The router, the service and streams/ call them.
//
// The response is based on the table, or on a proof sent with the COMMIT, and never on what a handler
// reports. `createInbox` runs the transaction, because a handler that runs its own can forget `claim`,
// or undo a refused claim with a savepoint. A duplicate raises no SQL error, which would fill the
// server's log.

const { Lanes } = require('../batch/lanes');
const { count, report, warnAboutNilIds } = require('../batch/report');
const { isReadOnly } = require('../ground/errors');
const { checkDeployment } = require('./checks');
const { findDuplicates, queryWithRetry } = require('./look-up');

/** @import { PostgresInvocation } from '../batch/invocation.js' */
/** @import { Parking, CrashDetector } from '../batch/lanes.js' */
/** @import { Message } from '../record/messages.js' */

/** @typedef {PostgresEngine} Engine */

/**
 * What `createInbox` or `exactlyOnce` provides to the engine.
 * @typedef {object} EngineOptions
 * @property {() => Promise<string | void>} checkTables May return the role's privileges (see `accessSql`), which saves a query later.
 * @property {InstanceType<typeof import('./look-up-policy.js').LookUpPolicy>} [lookUpPolicy] Without it, every batch is looked up.
 * @property {boolean} [canClaimAhead] Whether a worker can claim its first message before that message's time limit starts.
 * @property {() => Promise<void>} [sendOutbox]
 */

class PostgresEngine {
  #options;
  /** @type {string | undefined} */
  #privileges;
  #claimsAhead = false;

  /**
   * @param {PostgresInvocation} invocation
   * @param {EngineOptions} options
   */
  constructor(invocation, options) {
    this.invocation = invocation;
    this.lookUpPolicy = options.lookUpPolicy;
    this.#options = options;
  }

  /** Throws unless the inbox's tables are safe to use. Call it before the first query for a key. */
  async checkTables() {
    this.#privileges = (await this.#options.checkTables()) ?? undefined;
  }

  /**
   * Marks the messages whose keys have already committed, logs any warnings about the keys, and checks
   * the deployment. The look-up may be omitted, because the claim also detects a duplicate.
   * @param {Message[]} messages
   */
  async skipDuplicates(messages) {
    const { settings, log } = this.invocation;
    // Without a look-up, the first claim must detect a dead connection. That requires a single
    // worker, because with several, a timeout may only mean that the pool is busy.
    const hasOneWorker = Math.min(messages.length, settings.concurrency) === 1;
    const canClaimAhead = hasOneWorker && Boolean(this.#options.canClaimAhead);
    const mayOmitLookUp = this.lookUpPolicy?.beginBatch(messages, canClaimAhead) ?? false;
    this.#claimsAhead = mayOmitLookUp && canClaimAhead;

    warnAboutNilIds(messages, log);
    await this.lookUp(messages, mayOmitLookUp);
    await checkDeployment(this.invocation, messages, this.#privileges);
  }

  /**
   * @protected
   * @param {Message[]} messages
   * @param {boolean} mayOmitLookUp
   */
  lookUp(messages, mayOmitLookUp) {
    return findDuplicates(this.invocation, messages, mayOmitLookUp);
  }

  /**
   * Claims, handles and settles each remaining message. A lane is a list of messages that must run
   * in order, such as a FIFO group, and a worker runs one lane after the other. If the result of a
   * COMMIT is unknown, the message counts as failed unless `confirmCommits` finds its key.
   * @param {Message[]} messages
   * @param {{ parking?: Parking, crashDetector?: CrashDetector }} [streamHooks] They record the failures and crashes of stream records.
   */
  runHandlers(messages, streamHooks = {}) {
    return new Lanes(this.invocation, messages, { ...streamHooks, claimsAhead: this.#claimsAhead }).run();
  }

  /**
   * Determines each message's verdict, and writes the logs, the metrics and the failure log.
   * @param {Message[]} messages
   */
  async reportVerdicts(messages) {
    const verdicts = report(this.invocation, messages);
    if (this.invocation.settings.failureLog) await require('./failure-log').writeFailureLog(this.invocation, verdicts);
    return verdicts;
  }

  /**
   * Fails the invocation if the database was unusable, unless a message can be acknowledged.
   * That needs a response, so the next invocation then reports the outage.
   * @param {Message[]} messages
   */
  failOnOutage(messages) {
    const attempts = messages.map(({ state }) => state.attempt);
    const outage = attempts.find((attempt) => attempt?.obstacle?.isOutage || isReadOnly(attempt?.claimError));
    // A stream cannot acknowledge individual records, so its skipped duplicates do not count.
    const madeProgress = messages.some(({ state, item: streamRecord }) => state.isDone && (!streamRecord || state.attempt));
    if (!outage || madeProgress) return;
    count(this.invocation.consumer, ['outages']);
    // `form` has the steps in which `createInbox` and `exactlyOnce` differ.
    this.invocation.form.giveUp(outage.claimError);
  }

  /**
   * Lets the next batch omit its look-up if all of these messages were new and have committed.
   * @param {Message[]} messages
   */
  updateLookUpPolicy(messages) {
    this.lookUpPolicy?.endBatch(messages);
  }

  /** Sends the messages that handlers have published. */
  sendOutbox() {
    return this.#options.sendOutbox?.();
  }

  databaseName() {
    return queryWithRetry(this.invocation, 'SELECT CAST(current_database() AS text)');
  }
}

module.exports = { PostgresEngine };
