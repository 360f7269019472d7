import type { SqsClient } from './types/outbox.js';
import type { ReadingOptions } from './types/reading.js';

export * from './types/clients.js';
export * from './types/inbox.js';
export * from './types/outbox.js';
export * from './types/reading.js';

/** A record of an SQS event, as Lambda delivers it. One of another source is put into these words: its headers are `messageAttributes`. */
export interface SqsRecord {
  messageId: string;
  /** For a tombstone it is `null` in JSON. If it is no text, reading it throws `Permanent`. */
  body: string;
  /** The body, byte for byte; `null` for a tombstone. Only records of other sources than SQS have it. */
  bytes?: Uint8Array | null;
  /** `aws:sqs`, `kinesis`, `dynamodb`, `kafka`, `rabbitmq` or `activemq`. */
  eventSource?: string;
  eventSourceARN: string;
  /** Outside of SQS, `SentTimestamp` is missing if the source gives no usable time. RabbitMQ never gives one. */
  attributes: {
    SentTimestamp: string;
    ApproximateReceiveCount: string;
    MessageGroupId?: string | undefined;
    /** The bytes of a Kafka record's key, in base64. */
    KafkaKey?: string | undefined;
    /** This and the following are there if a mapping of Kafka has a schema registry. */
    ValueSchemaId?: string | undefined;
    ValueDataFormat?: string | undefined;
    KeySchemaId?: string | undefined;
    KeyDataFormat?: string | undefined;
  };
  messageAttributes: { [name: string]: { stringValue?: string | undefined; binaryValue?: string | undefined } };
}

/** An event of Kinesis, DynamoDB streams, Kafka or Amazon MQ, or the one that runs parked records again. */
export type OtherEvent = { Records: ({ kinesis: object } | { dynamodb?: object })[] } | { eventSource: string } | { lambdaInbox: 'parked'; source?: string };

/**
 * What the function of `exactlyOnce` takes. Never give `Use` yourself.
 *
 * In a call, `Use` has its default, and the function takes any event. It refuses a wrong one when it runs. A wrapper that is declared as
 * `typeof consume` knows only that `Use` is a `string`. The wrapper then sees an event of SQS, and can read `event.Records`. If it gets events of
 * another source, write their type yourself.
 */
export type AnyEvent<R, Use> = Use extends unknown
  ? string extends Use
    ? { Records: R[] } | (OtherEvent & { Records: R[] })
    : unknown
  : never;

/** Throw it if a record can never succeed, so that it is parked at once. On SQS it is retried until it is a dead letter. */
export class Permanent extends Error {}

/** Runs a text of SQL and returns what your driver returns. The text has no placeholders. */
export type Run = (sql: string) => PromiseLike<unknown>;

export interface Claim {
  /**
   * Claims the message in your transaction: await it first there. `run` must use that transaction.
   *
   * Rejects if the message was processed before, so that your transaction is rolled back, and the message counts as done. Also
   * rejects if another delivery of the message is running, and then the message comes back.
   */
  (run: Run): Promise<void>;
  /** Says that there is nothing to do for this message. */
  nothing(): void;
}

/** What a handler of `exactlyOnce` gets. A test that makes its own `Claim` need not have these. */
export interface ClaimOfMessage extends Claim {
  /** A UUID for the services that you call. It is the same for each delivery, and in each language. */
  readonly idempotencyKey: string;
  readonly context: LambdaContext;
}

/** The context that Lambda has given the function. */
export interface LambdaContext {
  readonly awsRequestId: string;
  readonly functionName: string;
  readonly functionVersion: string;
  readonly invokedFunctionArn: string;
  readonly memoryLimitInMB: string;
  readonly logGroupName: string;
  readonly logStreamName: string;
  getRemainingTimeInMillis(): number;
}

/** Lambda deletes each message from the queue that this does not name, if the mapping has ReportBatchItemFailures. */
export type Response = { batchItemFailures: { itemIdentifier: string }[] };

/** What `trace.getTracer` of OpenTelemetry returns. */
export interface Tracer {
  startSpan(name: string, options?: any): unknown;
  startActiveSpan: unknown;
}

/** Each method gets a text and an object with fields. `console` and the loggers of Powertools, pino and winston fit. */
export type Logger = Record<'debug' | 'info' | 'warn' | 'error', (message: any, fields: any) => unknown>;

export interface Options extends ReadingOptions {
  /**
   * What happens if a known key comes with another body. `report` retries the message until it is a dead letter, or parks it. `skip`
   * deletes it with a warning. The default is LAMBDA_INBOX_MISMATCH_POLICY, or else `report`; but `exactlyOnce` and `onceOnRedis` skip on SQS.
   */
  mismatch?: 'report' | 'skip';
  /** How many messages run at once. The default is 1. The pool needs one connection more than that. */
  concurrency?: number;
  /** Writes each failure to the table `inbox_failure`, with an error text that may quote private data. The default is LAMBDA_INBOX_FAILURE_LOG. */
  failureLog?: boolean;
  /** Sends what was published to queues at once, and sets the pauses before a retry. */
  sqs?: SqsClient;
  /** Each pause before a retry is four times as long as the last, up to this. It needs `sqs`. The default is LAMBDA_INBOX_RETRY_PAUSE_MAX_S. */
  retryPauseMaxSeconds?: number;
  /** Gets our log lines. Without it, `createInbox` writes JSON to standard output, and `exactlyOnce` writes text to the console. */
  logger?: Logger;
  /** Gives each message a span, and each published message the attribute `traceparent`. */
  tracer?: Tracer;
}

/**
 * Like `createInbox`, for a handler that runs its transaction itself.
 *
 * For each message, the handler opens a transaction, awaits `claim` in it, does its work there and commits. Afterwards `query`
 * asks the inbox which messages have committed. Those are done, whatever the handler says, and the others go back to the queue.
 * Other sources than SQS take no single record back, so there the function fails unless each record has committed or is parked.
 * The query that notes such a failure contains the record's body, so do not let your client log queries.
 *
 * The function answers a second before Lambda's timeout. Nothing can stop a handler that takes too long: its message is retried, and the
 * server ends its transaction. If that is not safe, as with one shared client or postgres.js 3, a warning says so, and the others wait for it.
 *
 * On Lambda the process ends on purpose if `query` fails twice, or if the time is up and a handler still runs that we had to wait for.
 *
 * @param consumer The name of what processes the message. Never change it: it is part of what the inbox remembers.
 * @param query Runs a text of SQL outside of any transaction, on a pool. Never share one client among all messages.
 */
export function exactlyOnce<R extends SqsRecord = SqsRecord>(
  consumer: string,
  query: Run,
  handler: (record: R, claim: ClaimOfMessage) => PromiseLike<unknown> | void,
  options?: Options,
): <Use extends string = 'call'>(
  event: AnyEvent<R, Use>,
  context: { getRemainingTimeInMillis(): number },
) => Promise<Response>;

/** A client of node-redis, ioredis or iovalkey, also for a cluster. Do not set its `keyPrefix`: other languages would not find the keys. */
export interface RedisClient {
  eval(script: string, ...rest: any[]): PromiseLike<unknown>;
}

export interface RedisOptions extends ReadingOptions, Pick<Options, 'mismatch' | 'tracer'> {
  /** How many messages run at once, besides those that have outlasted their turn. The default is LAMBDA_INBOX_CONCURRENCY, or else 100. */
  concurrency?: number;
  /** How long a key is kept, such as `14d` or `1d 12h`; we add 12 hours. The default is LAMBDA_INBOX_RETENTION, or else `14d`. */
  retention?: string;
}

/**
 * Turns a handler of one message into a Lambda function for SQS, with the inbox on Redis or Valkey.
 *
 * A message that is done never runs again while its key is kept, and two deliveries do not run at once. After a crash between the
 * effect and the mark in Redis, the message runs again. So give `idempotencyKey` to the services that you call. If the effect is
 * in Postgres, use `createInbox` instead.
 *
 * A message starts only if it can probably finish. Nothing can stop a handler: if one still runs a second before the function's
 * timeout, its message is retried, and it keeps its claim until the timeout. It may then go on beside a later delivery, and it is marked
 * if it succeeds. On Lambda the process ends if Redis cannot be used and no message of the batch is done,
 * or if the time is up and a handler of a FIFO group still runs.
 *
 * @param consumer The name of what processes the message. Never change it: it is part of what the inbox remembers.
 * @param client With node-redis, call `connect()` and listen for `error` yourself.
 * @param handler Must return a promise, and await all its work. If it rejects, the message comes back. `idempotencyKey` is a UUID
 *   that depends only on the consumer's name and the message's key. It is the same in Rust and Python.
 */
export function onceOnRedis<R extends SqsRecord = SqsRecord>(
  consumer: string,
  client: RedisClient,
  handler: (record: R, idempotencyKey: string) => PromiseLike<unknown>,
  options?: RedisOptions,
): (
  event: { Records: R[] },
  context: { getRemainingTimeInMillis(): number },
) => Promise<Response>;
