'use strict';

// Applies the inbox pattern to one SQS event, and builds the response.
//
// SQS delivers a message at least once, so a function will eventually receive a message that it has
// already processed. The inbox makes that harmless:
//
// 1. Every message has a key that is the same in each delivery (see record/identify.js).
// 2. The key is inserted into a table with a unique index, and the handler runs in the same
//    transaction. Key and effect therefore commit together or not at all. If the key already
//    exists, the message is a duplicate and the handler does not run.
// 3. The partial batch response lists every message that is not proven to have committed. SQS
//    redelivers those, and Lambda deletes the others. The exceptions are `mismatch: 'skip'`,
//    and a handler of `exactlyOnce` that calls `claim.nothing()`. If Lambda might ignore the list,
//    no message runs (see batch/response.js).
//
// A crash at any point is safe. Before the COMMIT, Postgres rolls back both key and effect, and the
// redelivery processes the message. After the COMMIT, the redelivery finds the key and is
// acknowledged as a duplicate. By default, keys are kept for longer than SQS can keep a message.

const { partialBatchResponse } = require('./batch/response');
const { postpone } = require('./batch/turns');
const { applyBackoff } = require('./pause/retry');

/** @import { Response } from '../index.js' */
/** @import { Judged } from './outcome/outcomes.js' */
/** @import { Engine } from './postgres/engine.js' */
/** @import { Message } from './record/messages.js' */

/**
 * Processes the messages of an SQS event, which already have their keys. Throws if the database
 * was unusable and no message can be acknowledged, and SQS then redelivers all of them.
 * @type {(engine: Engine, messages: Message[]) => Promise<Response>}
 */
async function processSqsBatch(engine, messages) {
  const { settings, log, ends: deadline } = engine.invocation;
  const verdicts = await processMessages(engine, messages);
  engine.failOnOutage(messages);
  engine.updateLookUpPolicy(messages);

  // Neither the outbox nor the visibility timeouts of failed messages can change a verdict.
  await Promise.all([engine.sendOutbox(), applyBackoff(settings, log, verdicts, deadline)]);
  return partialBatchResponse(verdicts);
}

/**
 * Processes the messages, and returns each with its verdict: the outcome and its reason.
 * @type {(engine: Engine, messages: Message[]) => Promise<Judged[]>}
 */
async function processMessages(engine, messages) {
  await engine.skipDuplicates(messages);

  // If committed messages keep being redelivered, another message probably crashes the function.
  // Postpone the other redeliveries, so that this invocation can acknowledge the committed ones.
  postpone(messages, engine.invocation.log);

  // For each remaining message (see postgres/driver-worker.js):
  // - Claim: begin a transaction and insert the key. If another delivery has inserted the same key
  //   but not committed yet, the unique index makes this one wait for the result.
  // - Handle: call the handler with the transaction. If it throws or runs out of time, roll back.
  // - Settle: verify that the handler has not ended or aborted the transaction, and commit.
  // With `exactlyOnce`, the handler claims and commits, and the inbox then looks up the key.
  await engine.runHandlers(messages);
  return engine.reportVerdicts(messages);
}

module.exports = { processMessages, processSqsBatch };
