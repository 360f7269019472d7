'use strict';

// Reads the events of Kinesis, DynamoDB streams, Kafka, RabbitMQ and ActiveMQ, as the Rust library does.

const { createHash } = require('../ground/builtin').crypto;
const { unmarshalled } = require('./middleware');
const { decode, isBlank, isNil, utf8 } = require('./item');

/** @import { Item } from './item.js' */

/** How a record begins that the Kinesis Producer Library has packed, in base64. */
const PACKED = '84maw';

const LONE_SURROGATE = /[\ud800-\udfff]/u;

/** The event lacks the field that the message names. */
class Lacks extends Error {}

/**
 * Undefined if the event is from none of these sources. Empty if a person only wants parked records to run.
 * @type {(event: any, partitionOrder?: boolean) => Item[] | undefined}
 */
function itemsOf(event, partitionOrder = true) {
  if (Array.isArray(event)) {
    throw new TypeError('this event is not from SQS: it is a list; if it is from EventBridge Pipes, replace the pipe with an event source mapping');
  }
  if (event?.lambdaInbox === 'parked') return [];
  if (event?.window != null && event.state != null) {
    throw new TypeError('the event is from a tumbling window, whose state the inbox cannot keep; set TumblingWindowInSeconds to 0');
  }
  const records = Array.isArray(event?.Records) ? event.Records : [];
  const source = [...records, event].find((it) => it?.eventSource != null)?.eventSource;
  try {
    if (source === 'aws:kinesis' && records.length) return kinesis(records);
    if (source === 'aws:dynamodb' && records.length) return records.map(dynamodb);
    if (source === 'aws:kafka' || source === 'SelfManagedKafka') return lists(event, 'records').map(([, it]) => kafka(it, event, partitionOrder));
    if (source === 'aws:rmq') return lists(event, 'rmqMessagesByQueue').map(([queue, it]) => rabbitmq(it, queue, event));
    if (source === 'aws:mq' || source === 'aws:amq') return list(event.messages, 'messages').map((it) => activemq(it, event));
  } catch (error) {
    throw error instanceof Lacks ? new TypeError(`the event is from ${source}, but lacks ${error.message}`) : error;
  }
  return undefined;
}

/**
 * Parts of a packed record share its eventID, also if Lambda has unpacked them. So those after the first get a number.
 * @type {(records: any[]) => Item[]}
 */
function kinesis(records) {
  let [previous, number, seen] = ['', 0, new Map()];
  return records.flatMap((record) => {
    const [id, stream] = [needed(record, 'eventID'), ofStream('kinesis', record)];
    if (id !== previous) [previous, number, seen] = [id, 0, new Map()];
    const data = text(record.kinesis?.data) ?? lacks('data');
    // If the stream distributes records by itself, a producer may leave the key out.
    const parts = unpack(data) ?? [[text(record.kinesis.partitionKey), data]];
    const sentAt = time(record.kinesis.approximateArrivalTimestamp, 1000);
    return parts.map(([group, data]) => {
      const content = JSON.stringify([group, data]);
      const equal = seen.get(content) ?? 0;
      seen.set(content, equal + 1);
      const attributes = equal ? { EqualPartsBefore: String(equal) } : undefined;
      return { ...stream, id: number++ ? `${id}/${number - 1}` : id, group, sentAt, data, attributes };
    });
  });
}

/**
 * The body is the whole record, because the handler needs eventName too.
 * @type {(record: any) => Item}
 */
function dynamodb(record) {
  const group = sorted(record?.dynamodb?.Keys ?? lacks('Keys'));
  const sentAt = time(record.dynamodb.ApproximateCreationDateTime, 1000);
  return { ...ofStream('dynamodb', record), id: needed(record, 'eventID'), group, sentAt, data: encode(JSON.stringify(record, unmarshalled)) };
}

/**
 * The name is the second part of stream/NAME/consumer/.. and of table/NAME/stream/..
 * @type {(system: string, record: any) => Item}
 */
function ofStream(system, record) {
  const arn = needed(record, 'eventSourceARN');
  const queue = arn.split('/')[1] ?? arn;
  return { source: `${system}:${queue}`, id: null, queue, arn, group: null, sentAt: null, data: null, headers: {} };
}

/** @type {(record: any, event: any, partitionOrder: boolean) => Item} */
function kafka(record, event, partitionOrder) {
  // An offset alone is no key: a topic that is made anew starts at 0 again.
  const [topic, partition, offset, timestamp] = ['topic', 'partition', 'offset', 'timestamp'].map((name) => needed(record, name));
  const key = text(record.key);
  const withoutKey = partitionOrder ? `${topic}-${partition}` : null;
  // A name may stand twice. The last one counts, as in Kafka's own client.
  const headers = new Map(Array.isArray(record.headers) ? record.headers.flatMap(fields) : []);
  return {
    source: `kafka:${topic}`,
    id: `${partition}:${offset}:${timestamp}`,
    queue: topic,
    arn: text(event.eventSourceArn),
    // A key that is no text stays in base64.
    group: key ? (utf8(decode(key)) ?? key) : withoutKey,
    sentAt: time(timestamp, 1),
    data: text(record.value),
    headers: encodeAll([...headers].map(([name, value]) => [name, signedBytes(value)])),
    attributes: kafkaAttributes(record),
  };
}

/**
 * With a schema registry, Lambda takes the schema's id out of the bytes.
 * @type {(record: any) => Item['attributes']}
 */
function kafkaAttributes({ key, keySchemaMetadata, valueSchemaMetadata }) {
  const given = Object.entries({
    KafkaKey: key,
    KeySchemaId: keySchemaMetadata?.schemaId,
    KeyDataFormat: keySchemaMetadata?.dataFormat,
    ValueSchemaId: valueSchemaMetadata?.schemaId,
    ValueDataFormat: valueSchemaMetadata?.dataFormat,
  }).filter(([, value]) => value != null);
  return given.length ? Object.fromEntries(given.map(([name, value]) => [name, String(text(value))])) : undefined;
}

/**
 * The key has no queue in it, because a dead letter keeps its id and is still the same message.
 * @type {(message: any, queue: string, event: any) => Item}
 */
function rabbitmq(message, queue, event) {
  const id = text(message?.basicProperties?.messageId);
  return {
    source: 'rabbitmq',
    id: id && !isBlank(id) && !isNil(id) ? id : null,
    queue: queue.split('::')[0],
    arn: text(event.eventSourceArn),
    group: null,
    sentAt: null,
    data: text(message?.data),
    ...mqHeaders(message?.basicProperties, 'headers'),
  };
}

/** @type {(message: any, event: any) => Item} */
function activemq(message, event) {
  // Lambda writes correlationID, and the text "null" if there is no replyTo.
  const correlationId = message?.correlationID ?? message?.correlationId;
  const replyTo = message?.replyTo === 'null' ? null : message?.replyTo;
  return {
    source: 'activemq',
    id: needed(message, 'messageID'),
    queue: text(message.destination?.physicalName) ?? '',
    arn: text(event.eventSourceArn),
    group: null,
    sentAt: time(message.timestamp, 1),
    data: text(message.data),
    ...mqHeaders({ ...message, correlationId, replyTo }, 'properties'),
  };
}

/**
 * The standard properties that handlers look at, and the producer's own headers.
 * @type {(properties: any, own: string) => Pick<Item, 'headers' | 'rounded'>}
 */
function mqHeaders(properties, own) {
  const standard = fields(properties).filter(([name]) => ['type', 'correlationId', 'contentType', 'replyTo'].includes(name));
  const all = [...standard, ...fields(properties?.[own])];
  const headers = encodeAll(all.map(([name, value]) => [name, signedBytes(value?.bytes) ?? text(value)]));
  const rounded = all.filter(([, value]) => mayBeRounded(value)).map(([name]) => name);
  return rounded.length ? { headers, rounded } : { headers };
}

/**
 * Lambda's runtime has read each number as a float. One above 64 bits was a float before.
 * @type {(value: unknown) => boolean}
 */
const mayBeRounded = (value) => typeof value === 'number' && Math.abs(value) >= 2 ** 53 && Math.abs(value) <= 2 ** 64;

/**
 * The partition key and the data of each part. Undefined if it is no packed record, or a damaged one; it then counts as one record,
 * as in AWS's own client. See https://github.com/awslabs/amazon-kinesis-producer/blob/master/aggregation-format.md
 * @type {(data: string) => [string, string][] | undefined}
 */
function unpack(data) {
  const record = data.startsWith(PACKED) && decode(data);
  if (!record || record[3] !== 0xc2) return undefined;
  const message = record.subarray(4, -16);
  if (!createHash('md5').update(message).digest().equals(record.subarray(-16))) return undefined;
  const all = protobuf(message);
  const keys = all.filter(({ number }) => number === 1);
  /** @type {[string, string][]} */
  const parts = [];
  for (const { bytes } of all.filter(({ number }) => number === 3)) {
    const part = new Map(protobuf(bytes).map((field) => [field.number, field]));
    const [key, body] = [keys[part.get(1)?.integer ?? -1], part.get(3)];
    if (!key || !body) return undefined;
    parts.push([key.bytes.toString(), encode(body.bytes)]);
  }
  return parts.length ? parts : undefined;
}

/**
 * Each field's number, and its integer or its bytes. The format has no other types. Empty if the message is damaged.
 * @type {(message: Buffer) => { number: number, integer: number, bytes: Buffer }[]}
 */
function protobuf(message) {
  let at = 0;
  const varint = () => {
    for (let value = 0, shift = 0; shift < 64 && at < message.length; shift += 7) {
      value += (message[at] & 0x7f) * 2 ** shift;
      if (message[at++] < 0x80) return value;
    }
    return -1;
  };
  const found = [];
  while (at < message.length) {
    const [tag, integer] = [varint(), varint()];
    const length = tag % 8 === 2 ? integer : 0;
    if (![0, 2].includes(tag % 8) || integer < 0 || at + length > message.length) return [];
    found.push({ number: Math.floor(tag / 8), integer, bytes: message.subarray(at, (at += length)) });
  }
  return found;
}

/**
 * JSON with sorted fields, because their order must not make two groups of one item.
 * @type {(value: any) => string}
 */
function sorted(value) {
  if (!isObject(value)) return JSON.stringify(value, unmarshalled);
  const all = fields(value).sort(([a], [b]) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
  return `{${all.map(([name, it]) => `${JSON.stringify(name)}:${sorted(it)}`)}}`;
}

/**
 * The entries of an object of lists, each with the name of its list.
 * @type {(event: any, name: string) => [string, any][]}
 */
function lists(event, name) {
  if (!isObject(event[name])) lacks(name);
  return fields(event[name]).flatMap(([key, all]) => list(all, name).map((it) => /** @type {[string, any]} */ ([key, it])));
}

/**
 * An object's fields. Any other value has none.
 * @type {(value: any) => [string, any][]}
 */
function fields(value) {
  return isObject(value) ? Object.entries(value).filter(([name]) => !LONE_SURROGATE.test(name)) : [];
}

/**
 * A string as it is, or the JSON of any other value. Real events have a partition as a number or as a text.
 * @type {(value: unknown) => string | null}
 */
function text(value) {
  if (value == null) return null;
  return typeof value === 'string' && !LONE_SURROGATE.test(value) ? value : JSON.stringify(value);
}

/**
 * For a field that AWS always sends.
 * @type {(record: any, name: string) => string}
 */
function needed(record, name) {
  const value = text(record?.[name]);
  return value && !isBlank(value) ? value : lacks(name);
}

/**
 * Milliseconds since 1970, from a number of units with so many milliseconds.
 * @type {(value: unknown, unit: number) => number | null}
 */
function time(value, unit) {
  const milliseconds = Math.floor(Number(text(value)) * unit + 0.5);
  return milliseconds > 0 && milliseconds < 2 ** 63 ? milliseconds : null;
}

/**
 * Java writes bytes with signs.
 * @type {(value: unknown) => Buffer | null}
 */
const signedBytes = (value) => (Array.isArray(value) && value.every(Number.isInteger) ? Buffer.from(value) : null);

/** @type {(headers: [string, Buffer | string | null][]) => Record<string, string>} */
const encodeAll = (headers) => Object.fromEntries(headers.flatMap(([name, value]) => (value === null ? [] : [[name, encode(value)]])));

/** @type {(value: unknown) => boolean} */
const isObject = (value) => typeof value === 'object' && value !== null && !Array.isArray(value);

/** @type {(value: unknown, name: string) => any[]} */
const list = (value, name) => (Array.isArray(value) ? value : lacks(name));

/** @type {(value: Buffer | string) => string} */
const encode = (value) => Buffer.from(value).toString('base64');

/** @type {(name: string) => never} */
function lacks(name) {
  throw new Lacks(name);
}

module.exports = { itemsOf };
