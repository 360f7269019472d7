'use strict';

// One invocation on Postgres: read the event, skip what is known, run the rest, and answer the source.

const { runLanes } = require('../batch/lanes');
const { RESERVE_MS, isOpen, mayStillCommit, read, readItem } = require('../record/messages');
const { pauseFailed } = require('../pause/retry');
const { findDuplicates, insist, settle } = require('./look-up');
const { report, warnOfNil } = require('../batch/report');
const { responseOf } = require('../batch/response');
const { printable } = require('../ground/errors');
const { checkName } = require('./shared-name');
const { continuesStreak, noteBatch } = require('./skip-look-up');
const { hold } = require('../batch/turns');

/** @import { Response } from '../../index.js' */
/** @import { Invocation } from '../batch/invocation.js' */
/** @import { Message } from '../record/messages.js' */

/**
 * `prepare` runs before the first question about a key.
 * @type {(invocation: Invocation, event: unknown, prepare?: (invocation: Invocation) => Promise<void>) => Promise<Response>}
 */
async function run(invocation, event, prepare) {
  const { reading, sqs, retryPauseMaxSeconds: maxSeconds } = invocation.settings;
  const { messages, isWhole } = read(event, reading);
  await invocation.context?.lambdaInbox?.checkDatabase?.(() => insist(invocation, 'SELECT CAST(current_database() AS text)'));
  if (isWhole || messages.some(({ key }) => key)) await prepare?.(invocation);
  if (isWhole) {
    await runWhole(invocation, messages).finally(invocation.send);
    // This means success to every mapping, with or without ReportBatchItemFailures.
    return responseOf(messages, () => false);
  }
  await runBatch(invocation, messages);
  noteBatch(invocation, messages);
  await Promise.all([invocation.send?.(), pauseFailed({ sqs, maxSeconds, log: invocation.log }, messages, invocation.ends)]);
  return responseOf(messages, isOpen);
}

/**
 * For a source that takes no single record back: throws unless each has committed or is parked.
 * @type {(invocation: Invocation, messages: Message[]) => Promise<void>}
 */
async function runWhole(invocation, messages) {
  const { consumer, settings, log, ends } = invocation;
  const parking = new (require('./parking/table').Parking)(invocation);
  let areDue = await parking.lookUp(messages, (sql, fix) => insist(invocation, sql, fix));
  await runBatch(invocation, messages, parking);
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
  // They come last and change no response.
  while (areDue && Date.now() < ends - RESERVE_MS) {
    const due = await parking.takeDue(ends, (item, position) => readItem(item, position, settings.reading));
    if (due.length) await runBatch(invocation, due, parking, true);
    // If none is done or parked, the next round would get the same records.
    areDue = due.some((it) => !isOpen(it) && !it.isStored) && !due.some(mayStillCommit);
  }
}

/**
 * Runs each message that is not done, and reports the outcomes. `wereDue` if they are from the table of parked records.
 * @type {(invocation: Invocation, messages: Message[], parking?: InstanceType<typeof import('./parking/table.js').Parking>, wereDue?: boolean) => Promise<void>}
 */
async function runBatch(invocation, messages, parking, wereDue = false) {
  warnOfNil(invocation.consumer, messages, invocation.log);
  const isInStreak = continuesStreak(invocation, messages);
  // What has committed before needs no handler. If connections have died while the function was frozen, this notices it.
  await (invocation.isBulk ? require('./bulk/look-up').skipKnown : findDuplicates)(invocation, messages, isInStreak);
  await checkName(invocation, messages[0]?.record.eventSourceARN);
  if (!parking) hold(messages, invocation.log);
  // The table itself counts the deaths of records that are due.
  const starts = parking && !wereDue ? new (require('./parking/crashes').Starts)(parking) : undefined;
  await starts?.open(invocation.consumer, messages);
  const ofPostgres = { settle, parking, starts, wereDue };
  if (invocation.isBulk) await new (require('./bulk/sets').Sets)(invocation, messages).run(ofPostgres);
  else await runLanes(invocation, messages, ofPostgres);
  // Without the look-up, nothing else would fail the invocation in an outage.
  if (isInStreak && messages.some((it) => it.claimError) && !messages.some((it) => it.done || it.claimed === 'yes')) {
    await insist(invocation, "SELECT 'up'");
  }
  await parking?.close(wereDue);
  await starts?.close(messages);
  await report(invocation, messages);
}

module.exports = { run };
