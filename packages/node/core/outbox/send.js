'use strict';

// Sends messages to queues and topics, as many in a request as fit.

const { addressOf } = require('../ground/address');
const { ENTRIES_MAX, call, mapAFewAtOnce, textOf } = require('../ground/aws');

/** @import { Address } from '../ground/address.js' */

/**
 * A row as the SQL function lock_unsent returns it.
 * @typedef {object} Row
 * @property {string} id
 * @property {string} destination
 * @property {string} body
 * @property {object} attributes In the form that SQS and SNS take.
 * @property {number} size
 * @property {string} [group_id]
 * @property {string} [deduplication_id]
 * @property {number} [delay_seconds]
 * @property {string} [trace]
 */

/** @typedef {{ row: Row, result: 'sent' | 'refused' | 'failed', error?: string }} Answer 'refused' if the message itself is at fault. */
/** @typedef {{ sqs?: unknown, sns?: unknown }} Clients */
/** @typedef {{ address: Address, rows: Row[], size: number }} Request */

/** How large a request may be. */
const BYTES_MAX = { sqs: 1024 * 1024, sns: 256 * 1024 };

/** The lowest MaximumMessageSize that a queue can have. */
const SIZE_LIMIT_MIN = 1024;

/** Codes of status 400 that have nothing to do with a message. */
const NOT_OF_A_MESSAGE = new RegExp(
  'Signature|Authentication|RequestExpired|InvalidAddress|InvalidSecurity|AccessDenied|NotAuthorized|UnrecognizedClient|' +
    'NonExistentQueue|QueueDoesNotExist|Throttl|Kms|KMS|InvalidClientTokenId|ExpiredToken',
);

/**
 * Returns an answer for each row. What AWS takes after `until` is sent twice.
 * @type {(clients: Clients, rows: Row[], until: number) => Promise<Answer[]>}
 */
async function send(clients, rows, until) {
  /** @type {Request[]} */
  const requests = [];
  /** @type {Map<string, Request>} */
  const latest = new Map();
  for (const row of rows) {
    let request = latest.get(row.destination);
    if (!request || request.rows.length === ENTRIES_MAX || request.size + row.size > BYTES_MAX[request.address.service]) {
      request = { address: /** @type {Address} */ (addressOf(row.destination)), rows: [], size: 0 };
      latest.set(row.destination, request);
      requests.push(request);
    }
    request.rows.push(row);
    request.size += row.size;
  }
  return (await mapAFewAtOnce(requests, ({ address, rows }) => ask(clients[address.service], address, rows, until))).flat();
}

/** @type {(client: unknown, address: Address, rows: Row[], until: number) => Promise<Answer[]>} */
async function ask(client, address, rows, until) {
  let response;
  try {
    response = await (address.service === 'sqs'
      ? call(client, address, 'SendMessageBatch', { Entries: rows.map(queueEntry) }, until)
      : call(client, address, 'PublishBatch', { PublishBatchRequestEntries: rows.map(topicEntry) }, until));
  } catch (/** @type {any} */ error) {
    const isRefused = error?.$metadata?.httpStatusCode === 400 && !NOT_OF_A_MESSAGE.test(error.name);
    if (!isRefused || rows.length === 1) return rows.map((row) => failure(row, isRefused, textOf(error)));
    // One message may be to blame for the whole request.
    const answers = [];
    for (const row of rows) answers.push(...(await ask(client, address, [row], until)));
    return answers;
  }
  // A success may have failed entries in it.
  return rows.map((row) => {
    if (response?.Successful?.some((/** @type {{ Id: string }} */ { Id }) => Id === row.id)) return { row, result: 'sent' };
    const failed = response?.Failed?.find((/** @type {{ Id: string }} */ { Id }) => Id === row.id);
    if (!failed) return failure(row, false, "AWS's response said nothing about this message");
    // Emulators blame themselves for a message that they refuse.
    const isRefused = (failed.SenderFault || /^Invalid/.test(failed.Code)) && !NOT_OF_A_MESSAGE.test(failed.Code);
    return failure(row, isRefused, `${failed.Code}: ${failed.Message ?? ''}`);
  });
}

/** @type {(row: Row, isRefused: boolean, error: string) => Answer} */
function failure(row, isRefused, error) {
  // Each queue and topic has a size limit of its own, and no code of AWS's says that a message was above it.
  if (isRefused && row.size > SIZE_LIMIT_MIN) {
    error += ` (if the destination's MaximumMessageSize is below ${row.size}, raise it and send the message again)`;
  }
  return { row, result: isRefused ? 'refused' : 'failed', error };
}

/** @param {Row} row */
function queueEntry(row) {
  const system = row.trace ? { AWSTraceHeader: { DataType: 'String', StringValue: row.trace } } : undefined;
  return { ...entry(row), MessageBody: row.body, DelaySeconds: row.delay_seconds, MessageSystemAttributes: system };
}

/** @param {Row} row */
function topicEntry(row) {
  return { ...entry(row), Message: row.body };
}

/** @param {Row} row */
function entry(row) {
  return { Id: row.id, MessageAttributes: row.attributes, MessageGroupId: row.group_id, MessageDeduplicationId: row.deduplication_id };
}

module.exports = { send };
