import type { Response } from '../index.js';
import type { InboxMessage, InboxOptions } from '../types/inbox.js';

type Method = (...parameters: any[]) => unknown;

/** `new DynamoDB()` uses typed values such as `{ N: '30' }`, and `DynamoDBDocument.from(client)` uses plain values such as `30`. */
export type DynamoDBOrDocument = { transactWriteItems: Method; batchGetItem: Method } | { transactWrite: Method; batchGet: Method };

/** One entry of `TransactItems` for this client: a `Put`, `Update`, `Delete` or `ConditionCheck`. */
export type WriteOf<Client> = Client extends { transactWrite: infer Send } | { transactWriteItems: infer Send }
  ? Send extends (input: infer Input, ...rest: any[]) => unknown
    ? NonNullable<Input[keyof Input & 'TransactItems']> extends (infer Write)[] ? Write : object
    : object
  : never;

export interface DynamoDBInboxOptions<Body = unknown> extends Omit<InboxOptions<Body>, 'failureLog' | 'partitionOrder' | 'sns'> {
  /** The name of the table that stores the keys. Required unless LAMBDA_INBOX_DYNAMODB_TABLE is set. */
  table?: string;
  /** How long new keys are kept, such as `14d`, plus 12 hours. Defaults to LAMBDA_INBOX_RETENTION, or else to `14d`. */
  retention?: string;
  /**
   * How many messages run at the same time. Defaults to LAMBDA_INBOX_CONCURRENCY, or else to 1. Raise it only if messages write different
   * items, because transactions on the same item cancel each other.
   */
  concurrency?: number;
}

export interface DynamoDBInbox<Write, Body = unknown> {
  /**
   * Creates a Lambda function for SQS from a handler that returns its writes, or `[]` if there is nothing to do.
   *
   * The writes commit atomically with the message's key. There can be up to 99, with 4 MB in total and one per item. The handler may run
   * more than once, so any write that it sends itself can happen twice. If a write depends on a read, give it a condition: when that fails,
   * the handler runs again, up to three times in total. Build new objects in each run, because concurrent messages would overwrite shared
   * ones.
   *
   * The log identifies a failed write by its position, starting at 1. "Is not defined" means that a `:value` or `#name` is missing or
   * `undefined`. If messages are `busy`, lower the concurrency, and if they stay `unknown`, check the tables' capacity.
   */
  handler(
    handle: (message: InboxMessage<Body>) => readonly Write[] | PromiseLike<readonly Write[]>,
  ): (event: unknown, context?: { getRemainingTimeInMillis(): number }) => Promise<Response>;
}

/**
 * Creates an inbox on DynamoDB, which writes a message's key and its handler's writes in one `TransactWriteItems` request.
 *
 * @param consumer A name that is unique to this function. It is stored with each key, so do not change it.
 * @param client `DynamoDBDocument.from(new DynamoDBClient())` for plain values, or `new DynamoDB()` for typed values.
 */
export function createDynamoDBInbox<Client extends DynamoDBOrDocument, Body = unknown, Json extends boolean = true>(
  consumer: string,
  client: Client,
  options?: DynamoDBInboxOptions<Body> & { json?: Json },
): DynamoDBInbox<WriteOf<Client>, unknown extends Body ? (Json extends false ? string : Body) : Body>;

export {};
