'use strict';

const { isOpen } = require('../record/messages');

/** @import { Response } from '../../index.js' */
/** @import { Judged } from '../outcome/outcomes.js' */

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

module.exports = { partialBatchResponse };
