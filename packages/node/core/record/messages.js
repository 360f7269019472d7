'use strict';

// Reads an event into messages. It is the same for each engine.

const { hasDecodedBody, identify } = require('./identify');
const { recordOf } = require('../source/item');
const { READING_OPTIONS, readingOf } = require('./reading');
const { isBeforeClaim } = require('./state');

/** @import { SqsRecord } from '../../index.js' */
/** @import { Item } from '../source/item.js' */
/** @import { Found, Key } from '../key/key.js' */
/** @import { Reading } from './reading.js' */
/** @import { EventBridgeEnvelope, SnsEnvelope } from '../../types/reading.js' */

/**
 * @template {SqsRecord} [R=SqsRecord]
 * @typedef {object} Message
 * @property {R} record If envelopes were removed, a copy with the inner body and with SNS's attributes.
 * @property {R} raw The record with its envelopes.
 * @property {SnsEnvelope} [sns]
 * @property {EventBridgeEnvelope} [eventBridge]
 * @property {Found} [found] The id as the message has it.
 * @property {string} [fingerprint] In hexadecimal. A message with a key lacks it if it needs none, or if a middleware has decoded the body.
 * @property {boolean} [needsNoHash] Whether we skip the fingerprint, because the body is large and no other can have its key.
 * @property {boolean} [isIgnored] Whether it is a probe or S3's test message, which has a key, and for which no handler runs.
 * @property {Key} [key]
 * @property {string} [group] Messages that share it run in order.
 * @property {Item} [item] Only sources other than SQS have it.
 * @property {InstanceType<typeof import('./state.js').State>} state
 * @property {ParkingState} [parking]
 * @property {Message[]} [members] For a bulk handler: the set that it stands for.
 * @property {(leftMs: number, waitMs: number) => string} [claimSql] The call that claims that set.
 */

/**
 * What the table of parked records knows of a record that is not from SQS. Only streams/parking/ writes it.
 * @typedef {object} ParkingState
 * @property {string} [row] The id of its row, unless nothing tells it from another record with the same body.
 * @property {boolean} [hadRow] Whether that row was there before this batch.
 * @property {number} [starts] How often it has started before and has not ended.
 * @property {'parked' | 'stored'} [place] How the table keeps it. One that an earlier delivery has stored counts as parked.
 * @property {boolean} [isNoted] Whether this invocation has noted a failure.
 * @property {boolean} [isBehind] Whether it is stored without running: its group waits in the table, or its batch keeps ending the process.
 * @property {boolean} [hadLittleTime] Whether its turn was too short to blame it for a stop.
 * @property {boolean} [wasCutShort] Whether it ran from the table, and was stopped before it had most of the time.
 */

/** What is left of the function's time for the last question to the database, and for the answer to SQS. */
const RESERVE_MS = 1000;

/** The time for a batch if nobody says how much there is, as in a test of yours. */
const OUTSIDE_OF_LAMBDA_MS = 30_000;

/**
 * The messages of an event from any source. `isStream` if the source cannot redeliver an individual record.
 * @type {(event: any, reading: Reading) => { messages: Message[], isStream: boolean }}
 */
function read(event, reading) {
  // Most functions read only SQS, and need not load the other sources.
  const isFromSqs = event?.Records?.[0]?.eventSource === 'aws:sqs';
  const items = isFromSqs ? undefined : require('../source/events').itemsOf(event, reading.partitionOrder);
  if (items) {
    require('../source/middleware').checkItems(items, reading);
    return { messages: items.map((item, position) => readItem(item, position, reading)), isStream: true };
  }
  /** @type {SqsRecord[]} */
  const records = event?.Records;
  if (!Array.isArray(records) || !records.every((record) => record?.messageId)) {
    throw new TypeError(
      'this event is not from SQS, Kinesis, DynamoDB, Kafka or Amazon MQ: it has no Records, or a record has no messageId',
    );
  }
  if (reading.needsText && records.some(hasDecodedBody)) require('../source/middleware').refuseDecoded();
  const messages = records.map((record) => identify(record, reading));
  if (messages.some(({ record }) => String(record.eventSourceARN).endsWith('.fifo'))) {
    // If one record does not name its group, all are one group, because it might belong to any.
    const areKnown = messages.every(({ record }) => record.attributes?.MessageGroupId != null);
    for (const message of messages) message.group = areKnown ? String(message.record.attributes.MessageGroupId) : '';
  }
  return { messages, isStream: false };
}

/** @type {(item: Item, position: number, reading: Reading) => Message} */
function readItem(item, position, reading) {
  const record = recordOf(item, position);
  return { ...identify(record, reading, item), group: record.attributes.MessageGroupId };
}

/**
 * Whether the source must deliver it again.
 * @type {(message: Message) => boolean}
 */
function isOpen(message) {
  return (!message.state.isDone && !placeOf(message)) || mayStillCommit(message);
}

/**
 * How the table of parked records keeps it, so that its source may forget it. A stopped handler can still commit after that.
 * @type {(message: Message) => ParkingState['place']}
 */
const placeOf = ({ state, parking }) => (state.isDone ? undefined : parking?.place);

/**
 * Whether its handler was stopped after it called claim, and has not ended.
 * @type {(message: Message) => boolean}
 */
function mayStillCommit({ state: { isDone, attempt } }) {
  return !isDone && Boolean(attempt?.isRunning) && !isBeforeClaim(attempt);
}

/**
 * From its third delivery on, a message is a suspect: its handler may never end.
 * @type {(receives: number) => boolean}
 */
const isSuspect = (receives) => receives >= 3;

/** @type {(message: Message) => number} */
const receivesOf = ({ record }) => Math.floor(Number(record.attributes?.ApproximateReceiveCount)) || 1;

module.exports = {
  OUTSIDE_OF_LAMBDA_MS,
  READING_OPTIONS,
  RESERVE_MS,
  isOpen,
  isSuspect,
  mayStillCommit,
  placeOf,
  read,
  readItem,
  readingOf,
  receivesOf,
};
