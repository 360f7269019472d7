// Each name that an entry point declares. stack.cts has those of `lambda-inbox/cdk`.
// As a module, it fails to load if Node cannot find a name in the package.

export { BulkError, Permanent, RetryAfter, createInbox, exactlyOnce, onceOnRedis } from 'lambda-inbox';
export type {
  Adapter,
  AnyEvent,
  Claim,
  ClaimOfMessage,
  Client,
  Envelope,
  EventBridgeEnvelope,
  Inbox,
  InboxMessage,
  InboxOptions,
  KeyContent,
  KeyOption,
  LambdaContext,
  Logger,
  Options,
  OtherEvent,
  PublishOptions,
  ReadingOptions,
  RedisClient,
  RedisOptions,
  Response,
  Run,
  SnsClient,
  SnsEnvelope,
  SqsClient,
  SqsRecord,
  StandardSchema,
  TransactionOf,
} from 'lambda-inbox';
export { databaseConfig } from 'lambda-inbox/connect';
export type { DatabaseConfig } from 'lambda-inbox/connect';
export { createDynamoDBInbox } from 'lambda-inbox/dynamodb';
export type { DynamoDBInbox, DynamoDBInboxOptions, DynamoDBOrDocument, WriteOf } from 'lambda-inbox/dynamodb';
export { migrateHandler, pruneHandler } from 'lambda-inbox/functions';
export type { Handler, MigrateAnswer, OutboxAnswer, PruneAnswer, PruneOptions } from 'lambda-inbox/functions';
export { migrate, migrationScript, migrationStatement } from 'lambda-inbox/migrate';
export {
  batchOf,
  createDatabase,
  deliver,
  deliverTwice,
  deliverWithFailure,
  eventBridgeEnvelope,
  kinesisEvent,
  lambdaContext,
  snsEnvelope,
  sqsEvent,
} from 'lambda-inbox/testing';
export type {
  ContextOptions,
  LambdaFunction,
  Outcome,
  Published,
  Result,
  SqsOptions,
  TestContext,
  TestDatabase,
  TestSqsRecord,
} from 'lambda-inbox/testing';
