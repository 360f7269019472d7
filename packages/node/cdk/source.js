'use strict';

// Describes a queue, a Kinesis stream or a table's stream in the same terms.

const { numberOf } = require('./resource');

/** @typedef {Omit<import('./index.js').InboxConsumerProps, 'database'>} Props The props of either construct. */

/**
 * @typedef {object} Source
 * @property {'sqs' | 'fifo' | 'kinesis' | 'dynamodb'} kind
 * @property {import('aws-cdk-lib').IResource} construct
 * @property {string} arn
 * @property {string} eventSource The name that CDK's own event source gives its mapping.
 * @property {import('aws-cdk-lib/aws-kms').IKey} [key]
 * @property {import('aws-cdk-lib/aws-sqs').IQueue} [queue]
 * @property {import('aws-cdk-lib/aws-sqs').IQueue} [deadLetters]
 * @property {() => { least: number, most: number }} lifetime For how many seconds a message can be delivered again. `least` is what
 *   the app shows, and `most` has AWS's maximum in the place of all that it does not show.
 */

const HOUR = 3600;
const DAY = 24 * HOUR;
const QUEUE_RETENTION_MAX = 14 * DAY;
const STREAM_RETENTION_MAX = 365 * DAY;

/** @type {(props: Props) => Source} */
function sourceOf({ queue, deadLetterQueue, stream, table }) {
  if ([queue, stream, table].filter(Boolean).length !== 1) {
    throw new TypeError('InboxConsumer needs one of the props queue, stream and table; for a second source, add a second InboxConsumer');
  }
  if (queue?.queueArn) return ofQueue(queue, /** @type {any} */ (queue).deadLetterQueue?.queue ?? deadLetterQueue);
  if (deadLetterQueue) throw new TypeError('deadLetterQueue needs the prop queue; for a stream, the construct creates a bucket for discarded records');
  if (stream?.streamArn) return ofStream(stream);
  if (table?.tableArn) return ofTable(table);
  throw new TypeError('queue must be an SQS queue, stream a Kinesis stream, and table a DynamoDB table; if you have an ARN, import it first, for example with Queue.fromQueueArn');
}

/** @type {(queue: NonNullable<Source['queue']>, deadLetters: Source['queue']) => Source} */
function ofQueue(queue, deadLetters) {
  return {
    kind: queue.fifo ? 'fifo' : 'sqs',
    construct: queue,
    arn: queue.queueArn,
    eventSource: 'SqsEventSource',
    key: queue.encryptionMasterKey,
    queue,
    deadLetters,
    lifetime() {
      const [own, dead] = [queue, deadLetters].map(queueRetention);
      // Dead letters can be sent back. We always count the longest time for them, also if the queue gets its policy elsewhere.
      return { least: (own ?? 0) + (dead ?? 0), most: (own ?? QUEUE_RETENTION_MAX) + QUEUE_RETENTION_MAX };
    },
  };
}

/** @type {(stream: import('aws-cdk-lib/aws-kinesis').IStream) => Source} */
function ofStream(stream) {
  return {
    kind: 'kinesis',
    construct: stream,
    arn: stream.streamArn,
    eventSource: 'KinesisEventSource',
    key: stream.encryptionKey,
    lifetime() {
      const hours = numberOf(stream, 'RetentionPeriodHours', 24);
      return hours ? { least: hours * HOUR, most: hours * HOUR } : { least: DAY, most: STREAM_RETENTION_MAX };
    },
  };
}

/** @type {(table: import('aws-cdk-lib/aws-dynamodb').ITable) => Source} */
function ofTable(table) {
  if (!table.tableStreamArn) throw new TypeError(`${table.node.path} has no stream: enable one, or import the table with its tableStreamArn`);
  return {
    kind: 'dynamodb',
    construct: table,
    arn: table.tableStreamArn,
    eventSource: 'DynamoDBEventSource',
    key: table.encryptionKey,
    lifetime: () => ({ least: DAY, most: DAY }),
  };
}

/** @type {(queue: Source['queue']) => number | undefined} */
const queueRetention = (queue) => numberOf(queue, 'MessageRetentionPeriod', 4 * DAY);

/** @type {(queue: Source['queue']) => number | undefined} */
const visibilityTimeout = (queue) => numberOf(queue, 'VisibilityTimeout', 30);

module.exports = { DAY, QUEUE_RETENTION_MAX, queueRetention, sourceOf, visibilityTimeout };
