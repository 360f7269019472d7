'use strict';

// What is the same for each delivery of a message. The Rust library finds the same key.

/** @import { SqsRecord } from './index.js' */
/** @import { Item } from './item.js' */

/** @typedef {SqsRecord & { item?: Item }} Subject A record, and its item if it is not from SQS. */

/**
 * @typedef {object} Key
 * @property {string} source
 * @property {string} id
 * @property {string} [sentAt]
 * @property {{ source: string, id: string, deliveries: string[] }} [nil] The all-zero id that this key replaces, and the
 *   MessageIds that the message has had.
 */

const NIL = /^[\t-\r ]*(urn:uuid:|\{)?(0{8}(-0{4}){3}-0{12}|0{32})\}?[\t-\r ]*$/i;

/**
 * Throws if the message has no key.
 * @type {(delivered: SqsRecord, attribute?: string, item?: Item) => Key}
 */
function keyOf(delivered, attribute, item) {
  const record = { ...delivered, item };
  const key = attribute ? byAttribute(record, attribute) : byDefault(record);
  if (!NIL.test(key.id)) return key;
  // A producer that forgets to set its UUID gives this id to each message.
  const deliveries = item ? [] : [record.messageId, orMessageId(record, byStamp).id].filter(isPlain);
  return { ...orMessageId(record, byDefault), nil: { source: key.source, id: key.id, deliveries } };
}

/** @type {(record: Subject, attribute: string) => Key} */
function byAttribute(record, attribute) {
  // A header may have a UUID as its 16 bytes.
  const bytes = Buffer.from((record.item && record.messageAttributes[attribute]?.binaryValue) ?? '', 'base64');
  const id = text(record, attribute) || (bytes.length === 16 && uuid(bytes));
  if (!id) throw new Error(`its attribute "${attribute}" is not there, or no text; the producer must set it`);
  return { source: attribute, id, sentAt: record.attributes?.SentTimestamp };
}

/** @type {(record: SqsRecord) => Key} */
function byDefault(record) {
  const id = text(record, 'inbox-id');
  if (id === undefined) return byStamp(record);
  if (!/^\s*[\da-f]{8}-[\da-f]{4}-7[\da-f]{3}-[\da-f]{4}-[\da-f]{12}\s*$/i.test(id)) {
    throw new Error('its attribute "inbox-id" is not a UUID of version 7, as an outbox sends it');
  }
  return { source: 'outbox', id };
}

/** @type {(record: SqsRecord) => Key} */
function byStamp(record) {
  const stamp = text(record, 'inbox-redrive');
  if (stamp === undefined) return byMessageId(record);
  const [, id, sentAt] = /^v1;([^;]+);(\d{1,19})$/.exec(stamp) ?? [];
  if (!id) throw new Error('its attribute "inbox-redrive" is not v1;<message id>;<milliseconds>');
  return { source: 'sqs', id, sentAt };
}

/** @type {(record: Subject) => Key} */
function byMessageId({ messageId, attributes, item }) {
  if (!item) return { source: 'sqs', id: messageId, sentAt: attributes?.SentTimestamp };
  if (!item.id) throw new Error('it has no messageId; the producer must set one, or the function must take its key from a header');
  if (item.id.includes('\0')) throw new Error('its id has a NUL, which Postgres cannot store; the producer must leave it out');
  return { source: item.source, id: item.id, sentAt: attributes.SentTimestamp };
}

/** @type {(record: SqsRecord, find: (record: SqsRecord) => Key) => Key} */
function orMessageId(record, find) {
  try {
    const key = find(record);
    return NIL.test(key.id) ? byMessageId(record) : key;
  } catch {
    return byMessageId(record);
  }
}

/** @type {(record: SqsRecord, name: string) => string | undefined} */
function text(record, name) {
  const attribute = record.messageAttributes?.[name];
  if (attribute === undefined) return undefined;
  const value = String(attribute?.stringValue || '');
  if (value.includes('\0')) throw new Error(`its attribute "${name}" has a NUL, which Postgres cannot store; the producer must leave it out`);
  return value;
}

/**
 * Whether each database takes this text, whatever its encoding.
 * @type {(text: string) => boolean}
 */
function isPlain(text) {
  return /^[ -~]*$/.test(text);
}

/** @type {(id: string) => boolean} */
function isNil(id) {
  return NIL.test(id);
}

/**
 * An id as the inbox stores it: a UUID is in lower case.
 * @type {(id: string) => string}
 */
function storedId(id) {
  return /^\s*[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}\s*$/i.test(id) ? id.trim().toLowerCase() : id;
}

/** @type {(bytes: Buffer) => string} */
function uuid(bytes) {
  return bytes.toString('hex', 0, 16).replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
}

/** @type {(consumer: string) => void} */
function checkConsumer(consumer) {
  if (!/^[\w.:/-]{1,128}$/.test(consumer ?? '')) {
    throw new TypeError("the consumer's name must be 1 to 128 letters, digits and - _ . : /");
  }
}

module.exports = { checkConsumer, isNil, isPlain, keyOf, storedId, uuid };
