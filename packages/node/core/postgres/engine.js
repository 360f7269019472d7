'use strict';

// One invocation on Postgres: read the event, skip what is known, run the rest, and answer the source.

const { Lanes } = require('../batch/lanes');
const { count, report, warnAboutNilIds } = require('../batch/report');
const { partialBatchResponse } = require('../batch/response');
const { postpone } = require('../batch/turns');
const { clock } = require('../ground/clock');
const { isReadOnly, printable } = require('../ground/errors');
const { applyBackoff } = require('../pause/retry');
const { RESERVE_MS, isOpen, mayStillCommit, placeOf, read } = require('../record/messages');
const { checkDeployment, warningsNow } = require('./checks');
const { findDuplicates, queryWithRetry } = require('./look-up');

/** @import { Response } from '../../index.js' */
/** @import { PostgresInvocation } from '../batch/invocation.js' */
/** @import { Watch } from '../batch/lanes.js' */
/** @import { Message } from '../record/messages.js' */

/** @typedef {InstanceType<typeof import('../streams/parking/table.js').Parking>} Parking */

/**
 * The steps that not every function has.
 * @typedef {object} Extras
 * @property {() => Promise<string | void>} [prepare] Runs before the first question about a key. It may return the result of `accessSql`.
 * @property {InstanceType<typeof import('./look-up-policy.js').LookUpPolicy>} [streak]
 * @property {boolean} [canClaimAhead] Whether the workers have `claimAhead`, and the handler takes single messages.
 * @property {boolean} [isBulk] Whether the handler takes many messages at once.
 * @property {() => Promise<void>} [send] Sends what the handlers have published.
 */

class Engine {
  /** @type {string | undefined} */
  #access;

  /**
   * @param {PostgresInvocation} invocation
   * @param {Extras} extras
   */
  constructor(invocation, extras) {
    this.invocation = invocation;
    this.extras = extras;
  }

  /** @type {(event: unknown) => Promise<Response>} */
  async answer(event) {
    const { messages, isStream } = read(event, this.invocation.settings.reading);
    return this.invocation.spans.batch(messages, () => this.#answer(event, messages, isStream));
  }

  /** @type {(event: any, messages: Message[], isStream: boolean) => Promise<Response>} */
  async #answer(event, messages, isStream) {
    const { invocation } = this;
    const { settings, context, log, ends } = invocation;
    const { prepare, streak, send } = this.extras;
    // With several workers, a timeout may only mean that the pool is busy, so they rely on the look-up.
    const canClaimAhead = Boolean(this.extras.canClaimAhead) && Math.min(messages.length, settings.concurrency) === 1;

    await context?.lambdaInbox?.checkDatabase?.(() => queryWithRetry(invocation, 'SELECT CAST(current_database() AS text)'));
    if (isStream || messages.some(({ key }) => key)) this.#access = (await prepare?.()) ?? undefined;
    if (event.lambdaInbox === 'look-up') {
      await findDuplicates(invocation, messages);
      return require('../verify/response').verifyResponse(invocation, messages);
    }
    const areProbablyNew = streak?.beginBatch(messages, canClaimAhead);
    // Only SQS takes single messages back.
    if (isStream) return this.#answerWhole(event, messages).finally(send);

    await this.#findDuplicatesInBulk(messages, areProbablyNew);
    postpone(messages, log);
    await this.#runHandlers(messages, { claimsAhead: areProbablyNew && canClaimAhead });
    const judged = await this.#report(messages);
    if (event.lambdaInbox === 'probe') {
      return require('../verify/response').verifyResponse(invocation, messages, await warningsNow(invocation, messages));
    }
    checkOutage(invocation, messages);
    streak?.endBatch(messages);
    await Promise.all([send?.(), applyBackoff(settings, log, judged, ends)]);
    return partialBatchResponse(judged);
  }

  /**
   * The other sources take no single record back, so this throws unless each has committed or is parked. An empty list of failures
   * means success to every mapping, with or without ReportBatchItemFailures.
   * @param {unknown} event
   * @param {Message[]} messages
   */
  async #answerWhole(event, messages) {
    const parking = new (require('../streams/parking/table').Parking)(this.invocation);
    const starts = new (require('../streams/parking/crashes').Starts)(parking);

    const areDue = await parking.lookUp(messages);
    await this.#findDuplicatesInBulk(messages);
    await starts.open(this.invocation.consumer, messages);
    await this.#runHandlers(messages, { parking, watch: starts.isWatched ? starts : undefined });
    await parking.close();
    await starts.close(messages);
    const judged = await this.#report(messages);
    checkOutage(this.invocation, messages);
    checkWhole(this.invocation, messages);
    const response = partialBatchResponse(judged);
    const sources = areDue ? await require('../streams/parking/sources').sourcesToRun(parking, event, messages) : [];
    for (const source of sources) await this.#runDue(parking, source);
    return response;
  }

  /**
   * Runs the stored records, and those that a person has retried. The table itself counts how often they end the process.
   * @param {Parking} parking
   * @param {string | undefined} source
   */
  async #runDue(parking, source) {
    while (clock.now() < this.invocation.ends - RESERVE_MS) {
      const due = await parking.takeDue(source);
      if (!due.length) return;
      await this.#findDuplicatesInBulk(due);
      await this.#runHandlers(due, { parking });
      await parking.close();
      await this.#report(due);
      // If none is done or parked, the next round would get the same records.
      if (due.every((it) => isOpen(it) || placeOf(it) === 'stored') || due.some(mayStillCommit)) return;
    }
  }

  /**
   * What has committed before needs no handler. If connections have died while the function was frozen, this notices it.
   * @param {Message[]} messages
   */
  async #findDuplicatesInBulk(messages, areProbablyNew = false) {
    const { invocation } = this;
    warnAboutNilIds(invocation.consumer, messages, invocation.log);
    await (this.extras.isBulk ? require('../bulk/look-up').findDuplicatesInBulk : findDuplicates)(invocation, messages, areProbablyNew);
    await checkDeployment(invocation, messages, this.#access);
  }

  /** @type {(messages: Message[], options: { parking?: Parking, watch?: Watch, claimsAhead?: boolean }) => Promise<void>} */
  #runHandlers(messages, options) {
    const Loop = this.extras.isBulk ? require('../bulk/sets').Sets : Lanes;
    return new Loop(this.invocation, messages, options).run();
  }

  /** @param {Message[]} messages */
  async #report(messages) {
    const judged = report(this.invocation, messages);
    if (this.invocation.settings.failureLog) await require('./failure-log').writeFailureLog(this.invocation, judged);
    return judged;
  }
}

/**
 * If a message is done, the response must acknowledge it, and the next invocation meets the outage.
 * @type {(invocation: PostgresInvocation, messages: Message[]) => void}
 */
function checkOutage({ consumer, form }, messages) {
  const unserved = messages.map(({ state }) => state.attempt).find((it) => it?.obstacle?.isOutage || isReadOnly(it?.claimError));
  // The other sources acknowledge no single record, so their duplicates must not hide it.
  if (!unserved || messages.some(({ state, item }) => state.isDone && (!item || state.attempt))) return;
  count(consumer, ['outages']);
  form.giveUp(unserved.claimError);
}

/** @type {(invocation: PostgresInvocation, messages: Message[]) => void} */
function checkWhole({ consumer, log }, messages) {
  if (process.env.AWS_LAMBDA_FUNCTION_NAME && messages.some(mayStillCommit)) {
    // Otherwise it could keep its claim for ever, or commit after its group has gone on. We do not end its session instead,
    // because postgres.js 3 may connect again and run the rest of the handler outside of any transaction.
    log('error', 'ends, and the whole batch comes again, because a stopped handler could still commit');
    process.exit(1);
  }
  const open = messages.filter(isOpen);
  if (open.length) {
    const id = printable(open[0].record.messageId);
    const text =
      `consumer ${consumer}: ${open.length} record(s) are not done, so the whole batch comes again; the others will be skipped as ` +
      `duplicates, and one that goes on failing will be parked; the first is ${id}, and the log says why`;
    throw Object.assign(new Error(text), { name: 'LambdaInbox.Incomplete' });
  }
}

module.exports = { Engine };
