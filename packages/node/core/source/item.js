'use strict';

// A record of any source but SQS, and how a handler sees it.

/** @import { SqsRecord } from '../../index.js' */

/**
 * A record of any source but SQS. A parked record is stored in this form, in each language.
 * @typedef {object} Item
 * @property {string} source The source of the default key.
 * @property {string | null} id The id of the default key. Only a message of RabbitMQ can lack one.
 * @property {string} queue The name of the stream, table, topic or queue.
 * @property {string | null} arn
 * @property {string | null} group
 * @property {number | null} sentAt In milliseconds since 1970.
 * @property {string | null} data The body in base64; null if there is none, as in a tombstone.
 * @property {Record<string, string>} headers The values are in base64.
 * @property {Record<string, string>} [attributes] What only its source has. The handler gets them in the record's `attributes`.
 * @property {string[]} [rounded] The headers whose numbers have lost digits, so that no key may use them. Only Node has this.
 */

/** A producer's time that is further ahead is no time. Some producers write microseconds. */
const AHEAD_MAX_MS = 86_400_000;

/** See index.d.ts. */
class Permanent extends Error {
  name = 'Permanent';
}

/**
 * Puts a record into SQS's words, so that one handler reads every source.
 * @type {(item: Item, position: number) => SqsRecord}
 */
function recordOf(item, position) {
  /** @type {any} */
  const attributes = { ...item.attributes, ApproximateReceiveCount: '1' };
  // Postgres cannot take a NUL.
  if (item.group != null) attributes.MessageGroupId = item.group.replaceAll('\0', '\ufffd');
  if (item.sentAt && (hasATrueTime(item) || item.sentAt < Date.now() + AHEAD_MAX_MS)) attributes.SentTimestamp = String(item.sentAt);
  const headers = Object.entries(item.headers).map(([name, binaryValue]) => {
    const stringValue = utf8(decode(binaryValue));
    return [name, stringValue === undefined ? { dataType: 'Binary', binaryValue } : { dataType: 'String', stringValue }];
  });
  const bytes = item.data == null ? null : decode(item.data);
  const body = bytes === null ? 'null' : utf8(bytes);
  const record = {
    messageId: item.id?.replaceAll('\0', '\ufffd') ?? `without-id-${position}`,
    body: body ?? '',
    bytes,
    eventSource: item.source.split(':')[0],
    eventSourceARN: item.arn ?? '',
    attributes,
    messageAttributes: Object.fromEntries(headers),
  };
  const get = () => {
    throw new Permanent('the body is not UTF-8 text; read record.bytes');
  };
  return body === undefined ? Object.defineProperty(record, 'body', { get, enumerable: false }) : record;
}

/**
 * Undefined if the record has no body, if that is no text, or if a middleware has decoded it.
 * @type {(record: SqsRecord) => string | undefined}
 */
function textOf(record) {
  // The getter of a body that is no text throws.
  const isBinary = 'bytes' in record && !Object.prototype.propertyIsEnumerable.call(record, 'body');
  return !isBinary && typeof record.body === 'string' ? record.body : undefined;
}

/**
 * Whether the time is AWS's, and not the producer's.
 * @type {(item: Item) => boolean}
 */
function hasATrueTime({ source }) {
  return /^(kinesis|dynamodb):/.test(source);
}

/**
 * Undefined if it is not base64. Node itself skips what it cannot read.
 * @type {(base64: string) => Buffer | undefined}
 */
function decode(base64) {
  const bytes = Buffer.from(base64, 'base64');
  return bytes.toString('base64') === base64 ? bytes : undefined;
}

/** @type {(bytes?: Buffer) => string | undefined} */
function utf8(bytes) {
  const text = bytes?.toString();
  return bytes?.equals(Buffer.from(text ?? '')) ? text : undefined;
}

// White space is Unicode's, which differs from \s. We list it, because a pattern with a Unicode property is slow to load.
const SPACES = String.raw`[\t-\r \x85\xa0\u1680\u2000-\u200a\u2028\u2029\u202f\u205f\u3000]*`;

/** @type {(pattern: string) => RegExp} */
const padded = (pattern) => new RegExp(`^${SPACES}(${pattern})${SPACES}$`, 'i');

const BLANK = new RegExp(`^${SPACES}$`);
const NIL = padded('[{}]*(urn:uuid:)?(0{8}(-0{4}){3}-0{12}|0{32})[{}]*');

/** @type {(text: string) => boolean} */
const isBlank = (text) => BLANK.test(text);

/** @type {(id: string) => boolean} */
const isNil = (id) => NIL.test(id);

module.exports = { Permanent, decode, hasATrueTime, isBlank, isNil, padded, recordOf, textOf, utf8 };
