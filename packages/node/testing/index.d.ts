/**
 * Creates a test database with the inbox's tables, and points DATABASE_URL to it, so import your function afterwards. It also sets
 * LAMBDA_INBOX_SEND_OUTBOX to `off`, so that published messages stay in the database. It requires pg or postgres.js.
 *
 * @param server The URL of any database on the server. Defaults to DATABASE_URL. The role needs the CREATEDB privilege.
 * @example
 * import assert from 'node:assert/strict';
 * import { createDatabase, deliverTwice, sqsEvent } from 'lambda-inbox/testing';
 *
 * const database = await createDatabase();
 * await database.query('CREATE TABLE payment (account int, amount int)');
 * const { handler, pool } = await import('./payments.js'); // the example of createInbox
 *
 * const results = await deliverTwice(handler, sqsEvent({ account: 7, amount: 30 }));
 *
 * assert.deepEqual(results.map((result) => result.outcome), ['processed', 'duplicate']);
 * assert.deepEqual(await database.query('SELECT amount FROM payment'), [{ amount: 30 }]);
 * await pool.end();
 * await database.drop();
 */
export function createDatabase(server?: string): Promise<TestDatabase>;

export interface TestDatabase {
  url: string;
  /** Runs SQL on a separate connection. Returns the rows if `sql` is a single statement. */
  query(sql: string): Promise<Record<string, any>[]>;
  /** Removes and returns the messages that were published and committed since the last call, oldest first. */
  takePublished(): Promise<Published[]>;
  /** Drops the database and restores the environment variables. Close your own pool first. */
  drop(): Promise<void>;
}

export interface Published {
  /** The ARN of the queue or topic. */
  destination: string;
  /** The parsed JSON, or the string itself if it is not JSON. */
  body: unknown;
  attributes: Record<string, unknown>;
  group: string | undefined;
}

/** Invokes your function with the event, and returns a result for each message. Published messages are not sent. */
export function deliver(handler: LambdaFunction, event: object, options?: ContextOptions): Promise<Result[]>;

/** Delivers the event twice, as SQS may. Returns the results of the first delivery, followed by those of the second. */
export function deliverTwice(handler: LambdaFunction, event: object, options?: ContextOptions): Promise<Result[]>;

/**
 * Like `deliverTwice`, but the first delivery is rolled back after your handler has run, as if the function had crashed. Use it to find
 * writes outside of the transaction, which happen twice. It does not work with `onceOnRedis`.
 *
 * It also catches an `exactlyOnce` handler that writes after committing its claim. That check needs a client that is based on
 * node-postgres, so it misses such a write with postgres.js.
 */
export function deliverWithFailure(handler: LambdaFunction, event: object, options?: ContextOptions): Promise<Result[]>;

/** The function that `inbox.handler` or `exactlyOnce` returns. Any middleware around it must pass the context on. */
export type LambdaFunction = (event: any, context: any, callback: any) => unknown;

export type Outcome = 'processed' | 'ignored' | 'duplicate' | 'mismatch' | 'busy' | 'not_started' | 'failed' | 'poison' | 'unknown' | 'parked';

export interface Result {
  /** The message's id. */
  id: string;
  outcome: Outcome;
  /** Why the message was not processed. */
  reason: string | undefined;
  /** Whether the source would redeliver the message, given your function's response. */
  isRetried: boolean;
}

/** Creates an SQS event with one message. A string is used as the body unchanged, and any other value is serialized as JSON. */
export function sqsEvent(body: unknown, options?: SqsOptions): { Records: TestSqsRecord[] };

export interface SqsOptions {
  /** The MessageId. Defaults to a random UUID. */
  id?: string;
  /** String message attributes. Defaults to none. */
  attributes?: Record<string, string>;
  /** The MessageGroupId. If it is set, the message comes from a FIFO queue instead of a standard queue. */
  group?: string;
  /** The MessageDeduplicationId, which is only used with `group`. Defaults to the MessageId. */
  deduplicationId?: string;
  /** The queue's ARN. Defaults to that of a queue named `test`, or `test.fifo` with a `group`. */
  queue?: string;
}

/** Compatible with `SQSRecord` from `@types/aws-lambda`. */
export interface TestSqsRecord {
  messageId: string;
  receiptHandle: string;
  body: string;
  attributes: {
    ApproximateReceiveCount: string;
    SentTimestamp: string;
    SenderId: string;
    ApproximateFirstReceiveTimestamp: string;
    MessageGroupId?: string;
    MessageDeduplicationId?: string;
  };
  messageAttributes: Record<string, { stringValue: string; dataType: string }>;
  md5OfBody: string;
  eventSource: string;
  eventSourceARN: string;
  awsRegion: string;
}

/** Creates a Kinesis event with one record. `partitionKey` defaults to `test`. */
export function kinesisEvent(body: unknown, options?: { partitionKey?: string }): { Records: { kinesis: object }[] };

/** Combines the records of several events into one event. */
export function batchOf<R>(...events: { Records: R[] }[]): { Records: R[] };

/**
 * Creates the body that SNS sends without raw message delivery, for `sqsEvent`. `id` defaults to a random UUID, and `topic` to the ARN of a
 * topic named `test`.
 */
export function snsEnvelope(body: unknown, options?: { id?: string; attributes?: Record<string, string>; topic?: string }): object;

/** Creates an EventBridge event, for `sqsEvent` or `snsEnvelope`. `id` defaults to a random UUID, and the other options to `test`. */
export function eventBridgeEnvelope(detail: object, options?: { id?: string; source?: string; detailType?: string }): object;

/** Creates a context for invoking your function directly. It is compatible with `Context` from `@types/aws-lambda`. */
export function lambdaContext(options?: ContextOptions): TestContext;

export interface ContextOptions {
  /** The function's timeout in milliseconds. Defaults to 30,000. */
  timeoutMs?: number;
}

export interface TestContext {
  functionName: string;
  functionVersion: string;
  invokedFunctionArn: string;
  memoryLimitInMB: string;
  awsRequestId: string;
  logGroupName: string;
  logStreamName: string;
  callbackWaitsForEmptyEventLoop: boolean;
  getRemainingTimeInMillis(): number;
  done(): void;
  fail(): void;
  succeed(): void;
}
