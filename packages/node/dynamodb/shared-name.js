'use strict';

// A key says who has written it. So a duplicate can show that two functions have one consumer name.

const { count } = require('../core/batch/report');
const { printable } = require('../core/ground/errors');
const { textIn } = require('./table');

/** @import { Message } from '../core/record/messages.js' */

/** SNS and EventBridge send an event to their queues within this time. A copy that is sent later is a redrive or a replay. */
const FAN_OUT_MS = 60_000;

/** @type {(message: Message) => { function_name: string, queue: string }} */
const readerOf = ({ record }) => ({
  function_name: process.env.AWS_LAMBDA_FUNCTION_NAME ?? '',
  queue: String(record.eventSourceARN ?? ''),
});

/**
 * Warns if another function has had this message from another queue, and returns whether it did.
 * @type {(invocation: import('../core/batch/invocation.js').Invocation, message: Message, item: object) => boolean}
 */
function warnIfShared({ consumer, log }, message, item) {
  const [ours, name, queue] = [readerOf(message), textIn(item, 'function_name'), textIn(item, 'queue')];
  const isSentLater = Number(message.record.attributes?.SentTimestamp) > Date.parse(textIn(item, 'processed_at')) + FAN_OUT_MS;
  if (!queue || queue === ours.queue || (name && name === ours.function_name) || isSentLater) return false;
  const text =
    `several functions share the consumer name ${consumer}: ${printable(name || 'a consumer')} has processed a message from ` +
    `${printable(queue)}. This function skips its own copy, and ITS WORK NEVER HAPPENS. Follow ` +
    'docs/guide/operating.md#two-functions-under-one-name';
  log('warn', text);
  count(consumer, ['shared_names']);
  return true;
}

module.exports = { readerOf, warnIfShared };
