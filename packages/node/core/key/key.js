'use strict';

// What is the same for each delivery of a message. The cases in tests/conformance hold all languages to these rules.

const { Permanent, decode, isBlank, isNil, padded } = require('../source/item');

/** @import { Content } from '../source/envelope.js' */
/** @import { SqsRecord } from '../../index.js' */
/** @import { Item } from '../source/item.js' */

/**
 * @typedef {object} Key
 * @property {string} source
 * @property {string} id
 * @property {string} [sentAt]
 * @property {boolean} [isWeak] Whether it replaces an id that does not tell messages apart.
 * @property {string} [advice] A warning about the producer's ids, for the log.
 */

/**
 * An id as the message has it. `problem` says why it cannot be a key, and `field` names its place if the source does not.
 * `scopeFromMessage` is the source if the user's key has read it from the message, so that it may be a tenant.
 * @typedef {Key & { problem?: string, field?: string, scopeFromMessage?: string }} Found
 */

/**
 * What a key is read from. `raw` is the record with its envelopes, and `record` without. Only a record of SQS has no item.
 * @typedef {Content & { raw: SqsRecord, record: SqsRecord, item?: Item }} Subject
 */

/** @typedef {(subject: Subject) => Found} Find It may also throw, if there is no id. */

const UUID = padded(String.raw`[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}`);

/** A UUID that has a time: one of version 1, 6 or 7. */
const TIMED = String.raw`[\da-f]{8}-[\da-f]{4}-[167][\da-f]{3}-[\da-f]{4}-[\da-f]{12}`;
const SPELLINGS = [`(urn:uuid:)?${TIMED}`, `[{]${TIMED}[}]`, TIMED.replaceAll('}-', '}')];
const OUTBOX_ID = padded(SPELLINGS.join('|'));

const PART_BYTES_MAX = 512;
const PART_RULE = `must be 1 to ${PART_BYTES_MAX} bytes of UTF-8, without a NUL, and not only white space`;

const NIL_ADVICE =
  'the id is an all-zero UUID, which does not tell messages apart; such messages are keyed by the id that AWS assigned, so a ' +
  "producer's retry is processed again: have the producer set a new id for each event";

const NO_ID =
  'it has no messageId; the producer must set one, or the function must take its key from a header, the body or the content (see ' +
  'docs/guide/other-sources.md)';

const IDEMPOTENCY_KEYS = '6c616d6264615d698e626f7800000001';

/**
 * The id that the consumer asks for. A Kafka tombstone that lacks it gets its default id, because it has no body to hold one.
 * @type {(subject: Subject, find?: Find) => Found}
 */
function idOf(subject, find) {
  const isTombstone = subject.item?.source.startsWith('kafka:') && subject.item.data == null;
  try {
    const found = checked(find ? { sentAt: subject.raw.attributes?.SentTimestamp, ...find(subject) } : byDefault(subject));
    if (!isTombstone || !found.problem) return found;
  } catch (error) {
    if (!isTombstone) throw error;
  }
  return checked(byMessageId(subject));
}

/** @type {Find} */
const byDefault = (subject) => byOutbox(subject) ?? byStamp(subject) ?? byMessageId(subject);

/**
 * Throws if the id cannot be a key.
 * @type {(found: Found, subject: Subject) => Key}
 */
function keyOf(found, subject) {
  // A producer that forgets to set its UUID gives the all-zero one to each message.
  const isWeak = !found.problem && (found.isWeak || isNil(found.id));
  const given = isWeak ? givenIds(subject) : [found];
  const { source, id, sentAt, problem } = given.find((it) => !it.problem && !isNil(it.id)) ?? given[given.length - 1];
  if (problem) throw new Error(problem);
  return { source, id: storedId(id), sentAt, isWeak, advice: found.advice ?? (isWeak ? NIL_ADVICE : undefined) };
}

/**
 * Whether a message keeps its key if the producer sends it again. AWS assigns a new id or position to each copy.
 * @type {(message: { found?: Found, key?: Key }) => boolean}
 */
function detectsResends({ found, key }) {
  if (found?.field && !key?.isWeak) return !['MessageDeduplicationId', 'SNS', 'EventBridge'].includes(found.field);
  return /^(outbox$|rabbitmq$|dynamodb:)/.test(key?.source ?? '');
}

/**
 * The ids that the message has got on its way. The earliest is first, because most of its copies have that one.
 * @type {(subject: Subject) => Found[]}
 */
function givenIds(subject) {
  const { raw, sns, eventBridge } = subject;
  const sentAt = raw.attributes?.SentTimestamp;
  const ofEventBridge = eventBridge && { source: eventBridge.source, id: eventBridge.id, sentAt };
  const ofSns = sns && { source: sns.topicArn, id: sns.messageId, sentAt };
  return [byOutbox(subject), ofEventBridge, ofSns, byStamp(subject), byMessageId(subject)].flatMap((it) => (it ? checked(it) : []));
}

/**
 * The record's own attribute comes before that of an SNS envelope.
 * @type {(subject: Subject, name: string) => Found}
 */
function byAttribute({ raw, record, item }, name) {
  if (item?.rounded?.includes(name)) refuseRounded(name);
  const stringValue = record.messageAttributes?.[name]?.stringValue;
  const binaryValue = raw.messageAttributes?.[name]?.binaryValue;
  const bytes = typeof binaryValue === 'string' ? decode(binaryValue) : undefined;
  const id = String(stringValue ?? (bytes?.length === 16 ? uuid(bytes) : ''));
  const problem = id ? undefined : `its attribute "${name}" is not there, or is neither a string nor a UUID; the producer must set it`;
  return { source: name, id, problem, field: name };
}

/** @type {(header: string) => never} */
function refuseRounded(header) {
  throw new Permanent(`its header "${header}" is a number that Node has rounded; have the producer send it as a string, or choose another key`);
}

/** @type {(subject: Subject) => Found | undefined} */
function byOutbox({ raw, sns }) {
  const id = text(raw, 'inbox-id') ?? sns?.attributes['inbox-id']?.value;
  if (id === undefined) return undefined;
  const problem = OUTBOX_ID.test(id) ? undefined : 'its attribute "inbox-id" is not a valid outbox id (a version 7 UUID)';
  return { source: 'outbox', id, problem };
}

/** @type {(subject: Subject) => Found | undefined} */
function byStamp({ raw }) {
  const stamp = text(raw, 'inbox-redrive');
  if (stamp === undefined) return undefined;
  const [, id, sentAt] = /^v1;([^;]+);(\d+)$/.exec(stamp) ?? [];
  if (id && BigInt(sentAt) < 2n ** 64n) return { source: 'sqs', id, sentAt };
  return { source: 'sqs', id: '', problem: 'its attribute "inbox-redrive" is malformed; expected the string v1;<message id>;<milliseconds>' };
}

/** @type {Find} */
function byMessageId({ raw: { messageId, attributes }, item }) {
  const id = String((item ? item.id : messageId) ?? '');
  const problem = id ? undefined : NO_ID;
  return { source: item?.source ?? 'sqs', id, sentAt: attributes?.SentTimestamp, problem };
}

/** @type {(found: Found) => Found} */
function checked(found) {
  if (found.problem || (fits(found.source) && fits(storedId(found.id)))) return found;
  return { ...found, problem: `its id from "${found.field ?? found.source}" ${PART_RULE}; the producer must set a valid id` };
}

/**
 * Whether a text can be the source or the id of a key.
 * @type {(part: string) => boolean}
 */
const fits = (part) => !isBlank(part) && fitsAColumn(part);

/**
 * No release has stored a source or an id that fails this.
 * @type {(part: string) => boolean}
 */
const fitsAColumn = (part) => Buffer.byteLength(part) <= PART_BYTES_MAX && isStorable(part);

/** @type {(record: SqsRecord, name: string) => string | undefined} */
function text(record, name) {
  const attribute = record.messageAttributes?.[name];
  return attribute == null ? undefined : String(attribute.stringValue ?? '');
}

/**
 * A UUID for the services that a handler calls. The lengths tell ("ab", "c") from ("a", "bc").
 * @type {(consumer: string, key: Key) => string}
 */
function idempotencyKey(consumer, { source, id }) {
  const parts = [consumer, source, id];
  // One buffer, because each call of the hash costs more than the hashing.
  const name = Buffer.allocUnsafe(parts.reduce((size, part) => size + 8 + Buffer.byteLength(part), 0)).fill(0);
  let at = 0;
  for (const part of parts) {
    const length = name.write(part, at + 8);
    name.writeUInt32BE(length, at + 4);
    at += 8 + length;
  }
  return uuid5(IDEMPOTENCY_KEYS, [name]);
}

/**
 * Whether each database takes this text, whatever its encoding.
 * @type {(text: string) => boolean}
 */
const isPlain = (text) => /^[ -~]*$/.test(text);

/**
 * Postgres takes neither a NUL nor half of a surrogate pair.
 * @type {(text: string) => boolean}
 */
const isStorable = (text) => !/[\0\ud800-\udfff]/u.test(text);

/**
 * An id as the inbox stores it: a UUID is trimmed and in lower case.
 * @type {(id: string) => string}
 */
const storedId = (id) => UUID.exec(id)?.[1].toLowerCase() ?? id;

/** @type {(bytes: Buffer) => string} */
const uuid = (bytes) => bytes.toString('hex', 0, 16).replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');

/** @type {(namespace: string, name: (Buffer | string)[]) => string} */
function uuid5(namespace, name) {
  const sha1 = require('../ground/builtin').crypto.createHash('sha1').update(namespace, 'hex');
  for (const part of name) sha1.update(part);
  const hash = sha1.digest();
  [hash[6], hash[8]] = [(hash[6] & 0x0f) | 0x50, (hash[8] & 0x3f) | 0x80];
  return uuid(hash);
}

/** @type {(consumer: string) => void} */
function checkConsumer(consumer) {
  if (!/^[\w.:/-]{1,128}$/.test(consumer ?? '')) {
    throw new TypeError("the consumer's name must be 1 to 128 letters, digits and - _ . : /");
  }
}

/**
 * Why this key may have come with another body.
 * @type {(key: Key | undefined) => string}
 */
function causeOfMismatch(key) {
  if (key?.source === 'outbox') return "the sender's handler ran again and published another body; do not resend this message, or it will be processed twice";
  return (
    'the producer has changed the message (see mayDiffer) or reused an id, or the key is not specific enough: two tenants with the same ' +
    'id need a scope (see scopeAt)'
  );
}

module.exports = {
  PART_RULE, byAttribute, byDefault, byMessageId, causeOfMismatch, checkConsumer, detectsResends, fits, fitsAColumn, givenIds, idOf,
  idempotencyKey, isBlank, isNil, isPlain, isStorable, keyOf, refuseRounded, storedId, uuid, uuid5,
};
