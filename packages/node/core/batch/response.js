'use strict';

const { jsonLog } = require('../ground/log');
const { isOpen } = require('../record/messages');
const { mayReportFailures } = require('../settings');

/** @import { Response } from '../../index.js' */
/** @import { Judged } from '../outcome/outcomes.js' */

/**
 * Exits the process if an SQS event has messages and Lambda might ignore the response. Throwing would not be safe, because a wrapper
 * could turn the error into a response. `inboxctl verify` reads the responses to its direct invocations itself.
 * @type {(consumer: string, event: any) => void}
 */
function requirePartialResponses(consumer, event) {
  if (mayReportFailures() || !event.Records.length || ['look-up', 'probe'].includes(event.lambdaInbox)) return;
  // The user's logger might still be buffering the line when the process exits.
  jsonLog(consumer)(
    'error',
    'no message was processed and the process is exiting, because Lambda might delete failed messages; enable ReportBatchItemFailures ' +
      'on every SQS event source mapping of the function, and then set LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES=on',
  );
  process.exit(1);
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

module.exports = { partialBatchResponse, requirePartialResponses };
