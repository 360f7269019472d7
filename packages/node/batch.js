'use strict';

// Runs the messages of one event: their order, their share of the time, and the answer to the source.

const { attempt } = require('./handler');
const { RESERVE_MS, isSuspect, read, readItem, share, split } = require('./messages');
const { Parking, isHopeless, isOpen, mayStillCommit } = require('./parking');
const { findDuplicates, insist, settle } = require('./postgres');
const { count, explain, warnOfNil } = require('./report');
const { printable } = require('./setup');
const { checkName } = require('./shared-name');
const { first, literal, rollBack, schema } = require('./sql');

/** @import { Claim, Run } from './index.js' */
/** @import { Message } from './messages.js' */

/**
 * @typedef {object} Invocation
 * @property {string} consumer
 * @property {Run} query
 * @property {(record: any, claim: Claim) => unknown} handler
 * @property {import('./reading.js').Reading} reading
 * @property {number} concurrency
 * @property {number} time How long it may take.
 * @property {number} ends
 * @property {(id: string, outcome: string) => void} [printOutcome]
 */

/** An equal part is at least the function's time divided by this. Otherwise no message of a large batch could finish. */
const TURNS_MAX = 100;

/** A handler that is stopped has failed only if it had the function's time divided by this. Otherwise no record is parked for it. */
const TURNS_FAIR = 10;

/** The same for a record that is due, which one failure parks again. The first to start gets more, unless it starts late. */
const TURNS_FAIR_IF_DUE = 3;

/** @type {(invocation: Invocation, event: unknown) => Promise<{ batchItemFailures: { itemIdentifier: string }[] }>} */
async function run(invocation, event) {
  const { messages, isWhole } = read(event, invocation.reading);
  if (isWhole) {
    await runWhole(invocation, messages);
    // This means success to every mapping, with or without ReportBatchItemFailures.
    return { batchItemFailures: [] };
  }
  await runBatch(invocation, messages);
  const failed = messages.filter(isOpen).map(({ record }) => record.messageId);
  return { batchItemFailures: [...new Set(failed)].map((itemIdentifier) => ({ itemIdentifier })) };
}

/**
 * For a source that takes no single record back: throws unless each has committed or is parked.
 * @type {(invocation: Invocation, messages: Message[]) => Promise<void>}
 */
async function runWhole(invocation, messages) {
  const { consumer, query, reading, ends } = invocation;
  const parking = new Parking(consumer, query);
  let areDue = await parking.lookUp(messages, (sql, fix) => insist(consumer, query, sql, fix));
  await runBatch(invocation, messages, parking);
  if (process.env.AWS_LAMBDA_FUNCTION_NAME && messages.some(mayStillCommit)) {
    // Otherwise it could keep its claim for ever, or commit after its group has gone on. We do not end its session instead,
    // because postgres.js 3 may connect again and run the rest of the handler outside of any transaction.
    console.error(`lambda-inbox: ${consumer} ends, and the whole batch comes again, because a stopped handler could still commit`);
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
  // They come last and change no response, so that they cannot hold up the source.
  while (areDue && Date.now() < ends - RESERVE_MS) {
    const due = await parking.takeDue(ends, (item, position) => readItem(item, position, reading));
    if (due.length) await runBatch(invocation, due, parking, true);
    areDue = due.length > 0 && !due.some(isOpen);
  }
}

/**
 * Runs each message that is not done, and reports the outcomes. `wereDue` if they are from the table of parked records.
 * @type {(invocation: Invocation, messages: Message[], parking?: InstanceType<typeof Parking>, wereDue?: boolean) => Promise<void>}
 */
async function runBatch({ consumer, query, handler, reading, concurrency, time, ends, printOutcome }, messages, parking, wereDue = false) {
  warnOfNil(consumer, messages);
  const arn = messages[0]?.record.eventSourceARN;
  const isOrdered = Boolean(parking) || messages.some(({ group }) => group !== undefined);
  // What has committed before needs no handler. If connections have died while the function was frozen, this notices it.
  await findDuplicates(consumer, messages, reading, query);
  await checkName(consumer, arn, async (sql) => first(await query(sql)), schema(), literal);
  const lanes = split(messages.filter(isOpen));
  let waiting = lanes.flat().length;
  let wasAnyStopped = false;
  let leastPart = time / TURNS_MAX;

  const work = async () => {
    for (let lane; (lane = lanes.shift()); ) {
      for (const [position, message] of lane.entries()) {
        const began = Date.now();
        const left = ends - RESERVE_MS - began;
        if (left <= 0) {
          console.error(`lambda-inbox: ${consumer} starts no more messages, and they come back, because its time is nearly up`);
          return;
        }
        waiting -= 1;
        let limit = share(left, waiting, time);
        // Messages that never end come back together, and a few halves use up any invocation. So suspects get equal parts.
        if (wasAnyStopped && isSuspect(message)) {
          limit = Math.min(limit, Math.max(left / (Math.ceil(waiting / concurrency) + 1), leastPart));
        }
        if (message.key) await attempt(consumer, message, message.key, handler, limit);
        message.hadLittleTime = limit < (wereDue ? (time - RESERVE_MS) / TURNS_FAIR_IF_DUE : time / TURNS_FAIR);
        if (message.wasStopped) wasAnyStopped = true;
        if (!message.error) leastPart = Math.max(leastPart, 2 * (Date.now() - began));
        // Some handlers do it only if all goes well, and the next one gets their connection.
        if (message.key && message.error) await rollBack(query);
        if (isOrdered) await settle(consumer, [message], query);
        if (parking && !message.done && isHopeless(message)) message.outcome = 'poison';
        if (!message.done && message.row) await parking?.note([message]);
        // What is behind it in its group must wait for it.
        if (isOrdered && isOpen(message)) {
          waiting -= lane.length - position - 1;
          break;
        }
      }
    }
  };
  const workers = await Promise.allSettled(Array.from({ length: concurrency }, work));
  for (const worker of workers) if (worker.status === 'rejected') throw worker.reason;
  if (!isOrdered) await settle(consumer, messages, query);
  // A handler that was stopped may have committed since.
  if (parking) await settle(consumer, messages.filter(({ wasStopped }) => wasStopped), query);
  await parking?.close(messages, wereDue);

  for (const message of messages) {
    explain(consumer, message, !printOutcome);
    printOutcome?.(message.record.messageId, message.isParked ? 'parked' : message.outcome);
  }
  const parked = messages.filter(({ isParked, isNoted }) => isParked && isNoted).map(() => 'parked');
  count(consumer, [...messages.flatMap(({ outcome, key }) => (key?.isWeak ? [outcome, 'weak_ids'] : outcome)), ...parked]);
}

module.exports = { run };
