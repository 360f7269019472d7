import type { LambdaContext, Options, Response, SqsRecord } from '../index.js';
import type { Client, TransactionOf } from './clients.js';
import type { PublishOptions, SnsClient } from './outbox.js';
import type { EventBridgeEnvelope, SnsEnvelope } from './reading.js';

/** What a handler of `createInbox` gets. */
export interface InboxMessage<Body = unknown> {
  /** The decoded JSON, as your schema returns it. JavaScript rounds numbers above 2^53; `text` has their digits. */
  readonly body: Body;
  /** The body without its envelopes. */
  readonly text: string;
  /** The MessageId. A producer's retry has another one. */
  readonly id: string;
  /** What tells this message from others. */
  readonly key: { source: string; id: string };
  /** A UUID for the services that you call. It is the same for each delivery, and in each language. */
  readonly idempotencyKey: string;
  /** The message attributes that are text, with those of an SNS envelope. On other sources, the headers. */
  readonly attributes: Record<string, string>;
  readonly group: string | undefined;
  /** The key of a Kafka record, byte for byte. The ids of its schemas are in `record.attributes`. */
  readonly kafkaKey?: Uint8Array | undefined;
  /** It is 1 for the first delivery. */
  readonly receiveCount: number;
  readonly sentAt: Date | undefined;
  /** The envelopes that `unwrap` has removed. */
  readonly sns: SnsEnvelope | undefined;
  readonly eventBridge: EventBridgeEnvelope | undefined;
  /** The record with its envelopes. */
  readonly record: SqsRecord;
  readonly context: LambdaContext;
}

/** A schema of zod, valibot, ArkType or another library that follows https://standardschema.dev. */
export interface StandardSchema<Body> {
  readonly '~standard': {
    readonly validate: (value: unknown) => unknown;
    readonly types?: { readonly output: Body } | undefined;
  };
}

export interface InboxOptions<Body = unknown> extends Options {
  /** Checks the body, and gives it its type. A function returns the body or throws. A body that does not fit is poison. */
  schema?: StandardSchema<Body> | ((body: any) => Body | PromiseLike<Body>);
  /** If it is false, the body is the text. */
  json?: boolean;
  /** Sends what was published to topics at once. */
  sns?: SnsClient;
  /** The level of each message's transaction. By default it is the client's, or the database's. */
  isolationLevel?: IsolationLevel | Uppercase<IsolationLevel>;
  /**
   * The writes that a handler awaits through `db` belong to the message's transaction, and its own transactions become savepoints. It
   * needs node-postgres: with Kysely, `db` is its `Pool`. One message runs at a time. The guide "Existing code" says what changes.
   */
  join?: boolean;
  /**
   * Only for Kysely: the node-postgres `Pool` of its `PostgresDialect`. The inbox then holds the connection, as it does for other ORMs.
   * That saves three round trips for each message, and lets it replace dead connections.
   */
  pool?: object;
  /**
   * These fail the message, and otherwise get only a warning: a write through `db` outside of `tx`, a returned `statusCode` of 500 or
   * more, and a returned list of `Promise.allSettled` with a rejection. With `join`, the last two always fail it.
   */
  strict?: boolean;
}

type IsolationLevel = 'read committed' | 'repeatable read' | 'serializable';

/** Names the messages of a bulk handler that have failed, each with its error. The others are rolled back, and run again without them. */
export class BulkError extends Error {
  constructor(failed: Iterable<readonly [InboxMessage<unknown>, unknown]>);
}

export interface Inbox<Tx, Body = unknown> {
  /**
   * Turns a handler of one message into a Lambda function for SQS, Kinesis, DynamoDB streams, Kafka or Amazon MQ.
   *
   * The handler runs in a transaction that has the message's key, and never runs for a duplicate. If it returns, key and work commit
   * together. If it throws or takes too long, both are rolled back and the message is retried. Write through `tx`, or set the option
   * `join`: any other write can happen twice.
   */
  handler(
    handle: (message: InboxMessage<Body>, tx: Tx) => PromiseLike<unknown> | void,
  ): (event: unknown, context?: { getRemainingTimeInMillis(): number }) => Promise<Response>;

  /**
   * Like `handler`, for a handler that takes a list of messages. Its work commits together with all their keys.
   *
   * The list is never empty, and is in the order of arrival. It has no duplicates, and at most one message of each group. If the handler
   * throws, the list is halved and runs again, down to single messages. Throw a `BulkError` to name those that have failed.
   */
  bulkHandler(
    handle: (messages: InboxMessage<Body>[], tx: Tx) => PromiseLike<unknown> | void,
  ): (event: unknown, context?: { getRemainingTimeInMillis(): number }) => Promise<Response>;

  /**
   * Stores a message for another service in `tx`, which is a handler's transaction or one of your own. The message is sent if and only
   * if `tx` commits. Returns the id by which the receiver's inbox knows a second copy.
   *
   * @param destination The URL or ARN of a queue, or the ARN of a topic.
   * @param body A text is sent as it is, and anything else as JSON.
   */
  publish(tx: Tx, destination: string, body: unknown, options?: PublishOptions): Promise<string>;

  /** Sends what your own transactions have published and committed. A handler's messages are sent without it. It never rejects. */
  send(): Promise<void>;

  /**
   * Runs `work` apart from the message, for a write through `db` that must survive a rollback. It happens again with each delivery, and
   * needs a second connection of the pool.
   */
  outside<T>(work: () => T | PromiseLike<T>): Promise<T>;
}

/** An inbox with the option `join`. */
export interface JoinedInbox<Tx, Body = unknown> extends Inbox<Tx, Body> {
  /** In a handler, it also takes your client, or one of its transactions. */
  publish(tx: Tx | object, destination: string, body: unknown, options?: PublishOptions): Promise<string>;
}

/**
 * An inbox on Postgres that runs each message's transaction for you.
 *
 * @param consumer The name of what processes the messages. Never change it, and give each function its own: it is part of the stored keys.
 * @param db A `Pool` of node-postgres, an instance of postgres.js 4, Drizzle, Prisma, Kysely, Knex, TypeORM or Sequelize, or an `Adapter`.
 */
export function createInbox<Db extends Client, Body = unknown, Json extends boolean = true, Join extends boolean = boolean>(
  consumer: string,
  db: Db,
  options?: InboxOptions<Body> & { json?: Json; join?: Join },
): [Join] extends [true] ? JoinedInbox<TransactionOf<Db>, BodyOf<Body, Json>> : Inbox<TransactionOf<Db>, BodyOf<Body, Json>>;

type BodyOf<Body, Json> = unknown extends Body ? (Json extends false ? string : Body) : Body;
