'use strict';

// Gives a record its key and its fingerprint, or the reason why it can never run. What few records need is loaded at its first use.

const { redactUrls } = require('../ground/errors');
const { fingerprintOf, fingerprintOfBytes } = require('../key/fingerprint');
const { decode, textOf } = require('../source/item');
const { byMessageId, idOf, keyOf } = require('../key/key');
const { idOfProbe } = require('../key/probe');
const { State } = require('./state');

/** @import { SqsRecord } from '../../index.js' */
/** @import { Item } from '../source/item.js' */
/** @import { Found, Subject } from '../key/key.js' */
/** @import { Message } from './messages.js' */
/** @import { Reading } from './reading.js' */

/** The sources of the ids that AWS never repeats. Two messages with such an id have the same body. */
const FIXED = /^(sqs$|dynamodb:)/;

/** The sources of positions in a stream. Two records can have one position, but each delivery of one record has the same bytes. */
const POSITIONS = /^(kinesis|kafka):/;

/** Hashing a longer body as JSON could take more memory than a function of exactlyOnce or onceOnRedis has. */
const LARGE = 65_536;

/** A position needs a hash. Above this length it is of the bytes, although the other form and Rust may then see a mismatch. */
const HUGE = 1_048_576;

/**
 * A record has an item if it is not from SQS.
 * @type {(raw: SqsRecord, reading: Reading, item?: Item) => Message}
 */
function identify(raw, reading, item) {
  const text = textOf(raw);
  /** @type {Subject} */
  const subject = { raw, record: raw, item, text };
  /** @type {Message} */
  const message = { raw, record: raw, item, state: new State() };
  try {
    const probe = idOfProbe(subject);
    // S3's test message lacks the key's field. Each queue may get a copy, so its key is the MessageId.
    const isFromS3 = reading.ignoresS3TestEvents && Boolean(text?.includes('s3:TestEvent')) && require('../source/envelope').isS3TestEvent(text);
    message.isIgnored = Boolean(probe) || isFromS3;
    if (reading.envelopes.length && !message.isIgnored) {
      require('../source/envelope').unwrap(subject, reading.envelopes);
      subject.record = unwrapped(subject);
      Object.assign(message, { record: subject.record, sns: subject.sns, eventBridge: subject.eventBridge });
    }
    message.found = probe ?? idOf(subject, isFromS3 ? byMessageId : reading.find);
    checkBase64(subject);
    message.key = keyOf(message.found, subject);
    // A key from a field can have any scope.
    const isGiven = message.key.isWeak || !message.found.field;
    const length = !reading.hashesAll && isGiven ? (subject.text?.length ?? 0) : 0;
    message.needsNoHash = length > LARGE && FIXED.test(message.key.source);
    if (length > HUGE && POSITIONS.test(message.key.source)) message.fingerprint = fingerprintOfBytes(subject.record.bytes ?? '');
    else if (!message.needsNoHash) message.fingerprint = fingerprint(subject, message.found, reading);
  } catch (/** @type {any} */ error) {
    message.state.noteDefect(require('../source/body').withAdvice(redactUrls(String(error.message)), subject.record));
  }
  return message;
}

/** @type {(subject: Subject) => SqsRecord} */
function unwrapped({ raw, item, text = '', sns }) {
  const published = Object.entries(sns?.attributes ?? {}).map(([name, { dataType, value }]) => {
    return [name, dataType === 'Binary' ? { dataType, binaryValue: value } : { dataType, stringValue: value }];
  });
  const own = Object.entries(raw.messageAttributes ?? {}).filter(([, attribute]) => attribute != null);
  return { ...raw, body: text, ...(item && { bytes: Buffer.from(text) }), messageAttributes: Object.fromEntries([...published, ...own]) };
}

/** @type {(subject: Subject) => void} */
function checkBase64({ raw, item }) {
  if (item && raw.bytes === undefined) throw new Error(`its ${raw.eventSource === 'kafka' ? 'value' : 'data'} is not base64`);
  // Sample events have a placeholder as the binaryValue of a text attribute.
  /** @param {{ stringValue?: unknown, binaryValue?: unknown }} [it] */
  const isBad = (it) => it?.stringValue == null && typeof it?.binaryValue === 'string' && !decode(it.binaryValue);
  const bad = Object.entries(raw.messageAttributes ?? {}).find(([, it]) => isBad(it));
  if (bad) throw new Error(`its field "messageAttributes.${bad[0]}.binaryValue" is not base64`);
}

/** @type {(subject: Subject, found: Found, reading: Reading) => string | undefined} */
function fingerprint({ raw, item, text }, found, { mayDiffer }) {
  // AWS writes the body of a DynamoDB record, and may add a field between two deliveries.
  if (item?.source.startsWith('dynamodb:') && found.source === item.source && !found.field) return fingerprintOfBytes(found.id);
  if (item && text === undefined) return fingerprintOfBytes(raw.bytes ?? '');
  return !item && hasDecodedBody(raw) ? undefined : fingerprintOf(text ?? '', mayDiffer);
}

/**
 * Whether a middleware has decoded the body of a record of SQS.
 * @type {(record: SqsRecord) => boolean}
 */
const hasDecodedBody = ({ body }) => body != null && typeof body !== 'string';

module.exports = { hasDecodedBody, identify };
