/**
 * Creates a database with the inbox's tables, and points DATABASE_URL to it. Import your function afterwards. It also sets
 * LAMBDA_INBOX_SEND_OUTBOX to `off`, so that published messages stay in the database. It needs pg or postgres.js.
 *
 * @param server The URL of any database on the server. The default is DATABASE_URL. The role needs CREATEDB.
 */
export function createDatabase(server?: string): Promise<TestDatabase>;

export interface TestDatabase {
  url: string;
  /** Runs SQL on a connection of its own. Returns the rows, if the text is one statement. */
  query(sql: string): Promise<Record<string, any>[]>;
  /** Returns the messages that were published and committed since the last call, oldest first. It removes them from the outbox. */
  takePublished(): Promise<Published[]>;
  /** Deletes the database, and restores the variables. Close your own pool first. */
  drop(): Promise<void>;
}

export interface Published {
  /** The ARN of the queue or topic. */
  destination: string;
  /** Decoded if it is JSON, and otherwise the text. */
  body: unknown;
  attributes: Record<string, unknown>;
  group: string | undefined;
}

/** Calls your function with the event, and returns a result for each message. */
export function deliver(handler: LambdaFunction, event: object, options?: ContextOptions): Promise<Result[]>;

/** Delivers the event twice, as SQS may. Returns the results of the first delivery, followed by those of the second. */
export function deliverTwice(handler: LambdaFunction, event: object, options?: ContextOptions): Promise<Result[]>;

/**
 * Like `deliverTwice`, but the first delivery fails after your handler has run, and its transaction is rolled back. So the handler runs
 * twice, and whatever it does outside of its transaction happens twice.
 */
export function deliverWithFailure(handler: LambdaFunction, event: object, options?: ContextOptions): Promise<Result[]>;

/** What `inbox.handler` or `exactlyOnce` returns, also inside a middleware. */
export type LambdaFunction = (event: any, context: any, callback: any) => unknown;

export type Outcome = 'processed' | 'ignored' | 'duplicate' | 'mismatch' | 'busy' | 'not_started' | 'failed' | 'poison' | 'unknown' | 'parked';

export interface Result {
  /** The message's id. */
  id: string;
  outcome: Outcome;
  /** Why the message was not processed. */
  reason: string | undefined;
  /** Whether your function's response makes the source deliver the message again. */
  isRetried: boolean;
}

/** An event of SQS with one message. A text is the body as it is, and any other value becomes JSON. */
export function sqsEvent(body: unknown, options?: SqsOptions): { Records: TestSqsRecord[] };

export interface SqsOptions {
  /** The MessageId. The default is a new one. */
  id?: string;
  attributes?: Record<string, string>;
  /** With a group, the message comes from a FIFO queue. */
  group?: string;
  /** Only with a group. The default is the MessageId. */
  deduplicationId?: string;
  /** The queue's ARN. */
  queue?: string;
}

/** It fits `SQSRecord` of `@types/aws-lambda`. */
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

/** An event of Kinesis with one record. */
export function kinesisEvent(body: unknown, options?: { partitionKey?: string }): { Records: { kinesis: object }[] };

/** One event with the records of all these. */
export function batchOf<R>(...events: { Records: R[] }[]): { Records: R[] };

/** The body that SNS sends to a queue without raw delivery. Pass it to `sqsEvent`. `topic` is an ARN. */
export function snsEnvelope(body: unknown, options?: { id?: string; attributes?: Record<string, string>; topic?: string }): object;

/** The body that EventBridge sends to a queue or topic. Pass it to `sqsEvent` or `snsEnvelope`. */
export function eventBridgeEnvelope(detail: object, options?: { id?: string; source?: string; detailType?: string }): object;

/** A context, if you call your function yourself. It fits `Context` of `@types/aws-lambda`. */
export function lambdaContext(options?: ContextOptions): TestContext;

export interface ContextOptions {
  /** The function's timeout. The default is 30 seconds. */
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
