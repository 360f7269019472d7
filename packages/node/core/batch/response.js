'use strict';

/** @import { Response } from '../../index.js' */
/** @import { Message } from '../record/messages.js' */

/**
 * Names the messages that SQS must deliver again.
 *
 * Middy's sqs-partial-batch-failure replaces the response, and reads it as the list of Promise.allSettled. So the response is such a
 * list too, in properties that JSON does not show.
 * @type {(messages: Message[], comesBack: (message: Message) => boolean) => Response}
 */
function responseOf(messages, comesBack) {
  const failed = new Set(messages.filter(comesBack).map(({ record }) => record.messageId));
  const response = { batchItemFailures: [...failed].map((itemIdentifier) => ({ itemIdentifier })) };
  messages.forEach(({ record, outcome }, position) => {
    const value = failed.has(record.messageId) ? { status: 'rejected', reason: `lambda-inbox: ${outcome}` } : { status: 'fulfilled' };
    Object.defineProperty(response, position, { value });
  });
  return response;
}

module.exports = { responseOf };
