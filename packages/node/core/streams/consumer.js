'use strict';

// Processes the events of Kinesis, DynamoDB Streams, Kafka and Amazon MQ.
//
// These sources cannot redeliver an individual record, so the invocation fails unless every record
// has committed or is in the table `inbox_parked`. A row there is either stored (retried
// automatically) or parked (waiting for an operator).
//
// The core still knows two things of streams. A message has the fields `item` and `parking`, which
// affect its key, time limit, look-up and verdict, and the lanes call the `Parking` and `CrashDetector`
// interfaces.

const { partialBatchResponse } = require('../batch/response');
const { clock } = require('../ground/clock');
const { printable } = require('../ground/errors');
const { RESERVE_MS, isOpen, mayStillCommit, placeOf } = require('../record/messages');
const { CrashDetector } = require('./parking/crashes');
const { Parking } = require('./parking/table');

/** @import { Response } from '../../index.js' */
/** @import { PostgresInvocation } from '../batch/invocation.js' */
/** @import { Engine } from '../postgres/engine.js' */
/** @import { Message } from '../record/messages.js' */

/** @typedef {InstanceType<typeof Parking>} ParkingTable */

/**
 * Processes the event's records, and then those in the table that are due. The response lists no
 * failures, which every event source mapping takes as success, even without ReportBatchItemFailures.
 * @type {(engine: Engine, event: unknown, messages: Message[]) => Promise<Response>}
 */
async function processStreamBatch(engine, event, messages) {
  // The next SQS batch needs its look-up, even if this invocation fails early.
  engine.lookUpPolicy?.requireLookUp();
  try {
    const parking = new Parking(engine.invocation);
    const hasDueRecords = await parking.lookUp(messages);
    const response = await processRecords(engine, parking, messages);
    const sources = hasDueRecords ? await require('./parking/sources').sourcesToRun(engine.invocation, event, messages) : [];
    for (const source of sources) await processDueRecords(engine, parking, source);
    return response;
  } finally {
    await engine.sendOutbox();
  }
}

/** @type {(engine: Engine, parking: ParkingTable, messages: Message[]) => Promise<Response>} */
async function processRecords(engine, parking, messages) {
  const crashDetector = new CrashDetector(parking);
  await engine.skipDuplicates(messages);
  await crashDetector.open(engine.invocation.consumer, messages);
  await engine.runHandlers(messages, { parking, crashDetector: crashDetector.isWatched ? crashDetector : undefined });
  await parking.close();
  await crashDetector.close(messages);
  const verdicts = await engine.reportVerdicts(messages);
  engine.failOnOutage(messages);
  failIfIncomplete(engine.invocation, messages);
  return partialBatchResponse(verdicts);
}

/**
 * Processes the stored records, and the parked records that an operator has retried. They need no
 * crash detector, because the table counts how often each was taken without finishing.
 * @type {(engine: Engine, parking: ParkingTable, source: string) => Promise<void>}
 */
async function processDueRecords(engine, parking, source) {
  while (clock.now() < engine.invocation.ends - RESERVE_MS) {
    const due = await parking.takeDue(source);
    if (!due.length) return;
    await engine.skipDuplicates(due);
    await engine.runHandlers(due, { parking });
    await parking.close();
    await engine.reportVerdicts(due);
    // If no record is done or parked, the next iteration would get the same records. Also stop if a
    // handler that timed out could still commit.
    if (due.every((message) => isOpen(message) || placeOf(message) === 'stored') || due.some(mayStillCommit)) return;
  }
}

/** @type {(invocation: PostgresInvocation, messages: Message[]) => void} */
function failIfIncomplete({ consumer, log }, messages) {
  if (process.env.AWS_LAMBDA_FUNCTION_NAME && messages.some(mayStillCommit)) {
    // A handler that timed out could hold its claim forever, or commit after later records of its
    // group. Terminating its session would be unsafe, because postgres.js 3 may reconnect and run
    // the rest of the handler outside of any transaction.
    log('error', 'a stopped handler could still commit, so the process is exiting and the whole batch will be redelivered');
    process.exit(1);
  }
  const unfinished = messages.filter(isOpen);
  if (unfinished.length) {
    const id = printable(unfinished[0].record.messageId);
    const text =
      `consumer ${consumer}: ${unfinished.length} record(s) are not done, so the whole batch comes again (finished records will be ` +
      `skipped as duplicates, and records that keep failing will be parked); the first is ${id}, and its reason is in the log`;
    throw Object.assign(new Error(text), { name: 'LambdaInbox.Incomplete' });
  }
}

module.exports = { processStreamBatch };
