import type { SqsRecord } from '../index.js';

/** A service that wraps messages. The content is the `Message` of an SNS notification, or the `detail` of an EventBridge event. */
export type Envelope = 'sns' | 'eventBridge';

/** An SNS notification, without its message. */
export interface SnsEnvelope {
  /** SNS's message id, which is the same for every subscription and for SNS's own retries. */
  messageId: string;
  topicArn: string;
  subject?: string | undefined;
  timestamp?: string | undefined;
  /** The publisher's message attributes. Binary values are base64-encoded. */
  attributes: Record<string, { dataType: string; value: string }>;
}

/** An EventBridge event, without its detail. */
export interface EventBridgeEnvelope {
  /** The event id. Retries and replays keep it, but a second PutEvents call gets a new one. */
  id: string;
  /** The event's source, or `eventbridge` for an event from PutRawEvents. */
  source: string;
  /** The event's detail type, which is empty for an event from PutRawEvents. */
  detailType: string;
  time?: string | undefined;
  account?: string | undefined;
  /** The name of the replay, if the event was replayed. */
  replayName?: string | undefined;
}

/** The argument of a custom key function. */
export interface KeyContent {
  /** The parsed JSON, before schema validation. JavaScript rounds numbers above 2^53, so use a JSON pointer for such ids. */
  readonly body: any;
  /** The body without its envelopes, or `undefined` if it is binary. */
  readonly text: string | undefined;
  /** The string message attributes, including those of an SNS envelope. */
  readonly attributes: Record<string, string>;
  readonly record: SqsRecord;
  readonly sns: SnsEnvelope | undefined;
  readonly eventBridge: EventBridgeEnvelope | undefined;
}

/** The values of the `key` option. See {@link ReadingOptions.key}. */
export type KeyOption =
  | string
  | { pointer: string; scope?: string; scopeAt?: never }
  | { pointer: string; scopeAt: string; scope?: never }
  | { attribute: string; scope?: string }
  | { id: 'sns' }
  | { id: 'eventBridge'; replaysRunAgain?: boolean }
  | { id: 'deduplication'; assertedUnique?: boolean }
  | { id: 'message'; ignoringAttributes?: boolean; withContent?: boolean }
  | { scope: string; from(message: KeyContent): string | number | bigint | null | undefined };

/** Key and envelope options. See docs/guide/choosing-a-key.md. */
export interface ReadingOptions {
  /**
   * Where to find the id by which duplicates are detected. A message without that id fails as `poison`. Defaults to the SQS MessageId (or
   * the outbox id, if there is one), which does not detect a producer that sends twice. Drain the queue and its DLQ before you change it.
   * - A string or `pointer` is a JSON pointer into the body, such as `/order/id`. `attribute` is the name of a message attribute.
   * - `from` is your own function. It must return the same id for every copy. If it throws or returns nothing, the message is poison.
   * - `id: 'sns'` and `id: 'eventBridge'` use the envelope's id, scoped to its topic or source, and remove the envelope. An archive replay
   *   is a duplicate unless you set `replaysRunAgain`.
   * - `id: 'deduplication'` uses a FIFO queue's deduplication id, scoped to the queue and group. SQS replaces it in the DLQ, so a redrive
   *   can process a message twice. Content-based ids are rejected, unless you set `assertedUnique` because bodies never repeat.
   * - `id: 'message'` is the default key. Set `ignoringAttributes` if you do not trust the senders; copies from an outbox or a redrive
   *   are then processed twice. `withContent` hashes the record's id and content on Kinesis, Kafka and RabbitMQ.
   *
   * `scope` is the namespace in which ids are unique, such as `orders`, and `scopeAt` reads it from a body field. The scope defaults to the
   * pointer or attribute name, and is part of the key. Ids and scopes must be 1 to 512 bytes, not blank, and without NUL.
   *
   * Send numeric ids in Amazon MQ headers as strings. Lambda's runtime rounds integers from 2^53, which makes the message poison, and
   * decimals beyond 15 digits, which can merge two keys.
   */
  key?: KeyOption;
  /** Shorthand for `key: { attribute }`. The producer must set the same value in that message attribute whenever it resends. */
  attribute?: string;
  /** The envelopes to remove from each body, outermost first. A body without them is poison. Defaults to none. */
  unwrap?: readonly Envelope[];
  /**
   * JSON pointers to fields that may change when the producer resends a message, such as `/sentAt`. Any other difference is a mismatch. A
   * pointer applies to every element of an array, as in `/items/checkedAt`. Defaults to none.
   *
   * To save memory, `exactlyOnce` and `onceOnRedis` do not compare bodies of more than 65,536 characters with the default key on SQS or
   * DynamoDB Streams, and compare those of more than 1,048,576 byte for byte on Kinesis and Kafka. If you switch to or from `createInbox`,
   * such a stream record can become a mismatch, and the messages that such a record publishes get new ids.
   */
  mayDiffer?: readonly string[];
  /**
   * Whether the handler receives the test message that S3 sends when you configure notifications. Defaults to false, which acknowledges
   * that message. In `exactlyOnce` and `onceOnRedis`, it defaults to true unless you set `key` or `unwrap`.
   */
  handlesS3TestEvents?: boolean;
  /** Whether Kafka records without a key are processed in partition order. Defaults to true. If false, they have no group. */
  partitionOrder?: boolean;
}
