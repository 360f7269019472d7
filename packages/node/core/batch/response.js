'use strict';

const { isOpen } = require('../record/messages');
const { mayReportFailures } = require('../settings');

/** @import { Response } from '../../index.js' */
/** @import { Judged } from '../outcome/outcomes.js' */

/**
 * The response to an SQS event. Throws if a message needs redelivery and Lambda might ignore the response.
 * @type {(consumer: string, judged: Judged[]) => Response}
 */
function sqsResponse(consumer, judged) {
  const response = partialBatchResponse(judged);
  const count = response.batchItemFailures.length;
  if (!count || mayReportFailures()) return response;
  const text =
    `consumer ${consumer}: ${count} message(s) need redelivery, so the whole batch is retried and its committed messages will be ` +
    'skipped; to retry only the failed messages, enable ReportBatchItemFailures on the event source mapping, and then set ' +
    'LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES=on';
  throw Object.assign(new Error(text), { name: 'LambdaInbox.Incomplete' });
}

/**
 * Names the messages that SQS must deliver again.
 *
 * Middy's sqs-partial-batch-failure replaces the response, and reads it as the list of Promise.allSettled. So the response is such a
 * list too, in properties that JSON does not show.
 * @type {(judged: Judged[]) => Response}
 */
function partialBatchResponse(judged) {
  const failed = new Set(judged.filter(({ message }) => isOpen(message)).map(({ message }) => message.record.messageId));
  const response = { batchItemFailures: [...failed].map((itemIdentifier) => ({ itemIdentifier })) };
  judged.forEach(({ message: { record }, verdict: { outcome } }, position) => {
    const value = failed.has(record.messageId) ? { status: 'rejected', reason: `lambda-inbox: ${outcome}` } : { status: 'fulfilled' };
    Object.defineProperty(response, position, { value });
  });
  return response;
}

module.exports = { partialBatchResponse, sqsResponse };
