'use strict';

// Asks SQS to hide failed messages for their pauses.

const { addressOf } = require('../ground/address');
const { ENTRIES_MAX, call, deadline, mapAFewAtOnce, textOf } = require('../ground/aws');
const { pauses } = require('./length');

/** @import { Address } from '../ground/address.js' */
/** @import { Failed, Rules } from './length.js' */

/** @typedef {{ sqs?: any, retryPauseMaxSeconds?: number, poisonRetrySeconds?: number }} RetrySettings */

/** How long a queue's rules are kept. People raise the retention during an outage. */
const RULES_KEPT_MS = 300_000;

/** @type {Map<string, { rules: Rules, asked: number }>} */
const known = new Map();

/**
 * Sets the visibility timeout of each failed message. A failure for one message does not affect the others.
 * @type {(settings: RetrySettings, failed: Failed[], ends?: number) => Promise<void>}
 */
async function hide({ sqs, retryPauseMaxSeconds, poisonRetrySeconds }, failed, ends) {
  const until = deadline(ends);
  const queue = addressOf(failed[0].record.eventSourceARN);
  if (queue?.service !== 'sqs') throw new Error("the records' eventSourceARN is not the ARN of a queue");
  if ((await sqs.config.region()) !== queue.region) throw new Error(`the sqs option needs a client for ${queue.region}`);
  const all = pauses(failed, await rulesOf(sqs, queue, until), retryPauseMaxSeconds, poisonRetrySeconds);
  const entries = all.map(([ReceiptHandle, VisibilityTimeout], place) => ({ Id: String(place), ReceiptHandle, VisibilityTimeout }));
  const requests = [];
  while (entries.length) requests.push({ Entries: entries.splice(0, ENTRIES_MAX) });
  const reasons = await mapAFewAtOnce(requests, (request) =>
    // We name only the code, because SQS's texts quote receipts.
    call(sqs, queue, 'ChangeMessageVisibilityBatch', request, until).then(
      ({ Failed }) => Failed?.length && `SQS refused a message with ${Failed[0].Code}`,
      textOf,
    ),
  );
  if (reasons.some(Boolean)) throw new Error(reasons.find(Boolean));
}

/** @type {(sqs: unknown, queue: Address, until: number) => Promise<Rules>} */
async function rulesOf(sqs, queue, until) {
  const kept = known.get(queue.arn);
  if (kept && Date.now() - kept.asked < RULES_KEPT_MS) return kept.rules;
  const { Attributes } = await call(sqs, queue, 'GetQueueAttributes', { AttributeNames: ['All'] }, until);
  const rules = {
    timeout: Number(Attributes.VisibilityTimeout),
    retention: Number(Attributes.MessageRetentionPeriod),
    receivesMax: Number(JSON.parse(Attributes.RedrivePolicy || '{}').maxReceiveCount) || undefined,
  };
  known.set(queue.arn, { rules, asked: Date.now() });
  return rules;
}

module.exports = { hide };
