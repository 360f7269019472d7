/** A Lambda handler. It stops shortly before the function's timeout, or after one minute if there is no `context`. */
export type Handler<Answer> = (event?: unknown, context?: { getRemainingTimeInMillis?(): number }) => Promise<Answer>;

/** Each option overrides its environment variable. Durations are strings such as `28d` or `1d 12h`, and `m` means minutes. */
export interface PruneOptions {
  /** The consumers whose keys and failures are deleted, or `['*']` for all. Required unless LAMBDA_INBOX_PRUNE_CONSUMERS is set. */
  consumers?: readonly string[] | undefined;
  /**
   * How long to keep keys; 12 hours are added. A message that is redelivered after its key was deleted is processed again. Required unless
   * LAMBDA_INBOX_RETENTION is set.
   */
  retention?: string | undefined;
  /** Overrides `retention` for individual consumers, as in `{ edi: '35d' }`. Defaults to LAMBDA_INBOX_RETENTION_PER_CONSUMER. */
  retentionPerConsumer?: Readonly<Record<string, string>> | undefined;
  /**
   * How long a message can be redelivered: the retention of the queue or stream plus that of its DLQ. A shorter retention is rejected.
   * Required unless LAMBDA_INBOX_SOURCE_RETENTION is set.
   */
  sourceRetention?: string | undefined;
  /** How long failure log entries are kept. Defaults to LAMBDA_INBOX_FAILURE_RETENTION, or else to `30d`. */
  failureRetention?: string | undefined;
  /** How long the outbox keeps the sent messages of all consumers. Defaults to LAMBDA_INBOX_OUTBOX_RETENTION, or else to `7d`. */
  outboxRetention?: string | undefined;
  /** The ARNs of the queues and topics to which this function relays the outbox. Defaults to LAMBDA_INBOX_PUBLISH_TO, or else to none. */
  publishTo?: readonly string[] | undefined;
}

export interface PruneAnswer {
  /** How many keys, failures and sent messages were deleted, or would be in a dry run. */
  rows: number;
  /** Whether all expired rows were deleted. If not, the next run continues. */
  finished: boolean;
  stopped: 'deadline' | 'another_runner' | 'locked' | null;
  dry_run: boolean;
  /** Only in a dry run without `*` or retentions for individual consumers: the retention in effect, from the option or the variable. */
  retention_seconds?: number;
  /** Only in a dry run: each pruned consumer that has keys, with its retention plus 12 hours, and the number of its expired keys. */
  consumers?: { consumer: string; kept_seconds: number; rows: number; oldest_seconds: number | null }[];
  /** The age of the oldest key of these consumers. */
  oldest_seconds: number | null;
  /** The pruned consumers that have at least one key. */
  consumers_with_keys?: string[];
  warnings: string[];
}

export interface OutboxAnswer {
  /** How many messages this run has sent. */
  sent: number;
  /** How many messages in the whole outbox are parked, and need manual action. */
  parked: number;
  /** The age of the oldest unsent message in the whole outbox, or 0. */
  oldest_seconds: number;
}

export interface MigrateOptions {
  /** Your own SQL script, which runs after the inbox's migrations. Errors include the line number. Defaults to none. */
  sql?: string | undefined;
  /** Whether to run any SQL in the event, which lets anyone who can invoke the function act as the tables' owner. Defaults to false. */
  sqlFromEvent?: boolean | undefined;
}

export interface MigrateAnswer {
  schema: string;
  /** The version of the tables before the migration, or 0 if they did not exist. */
  before: number;
  after: number;
  /** The roles in LAMBDA_INBOX_CONSUMER_ROLES, which have been granted a consumer's privileges. */
  roles: string[];
  /** Always `keyed`, because only the Rust function creates the time-ordered layout and its partitions. */
  layout: 'keyed';
  partitions_created: [];
}

/**
 * Creates a Lambda handler that deletes old keys, sends unsent outbox messages, and writes the metrics for the alarms. If one step fails,
 * the other still runs before the handler throws. It connects with your pg or postgres.js, using the same variables as `databaseConfig`.
 *
 * Schedule it hourly with the event `{}`. If you publish messages, also schedule `{"relay": {}}`, which only sends, every minute. The event
 * `{"dry_run": true}` only counts the rows.
 */
export function pruneHandler(options?: PruneOptions): Handler<Partial<PruneAnswer> & { outbox?: OutboxAnswer }>;

/**
 * Creates a Lambda handler that creates or upgrades the inbox's tables. As a custom resource, it reports the result to CloudFormation and
 * ignores Delete requests. For any other event, it returns the result or throws. It connects in the same way as `pruneHandler`.
 *
 * Your `sql` script runs in one transaction on every invocation, so make it repeatable, for example with `CREATE TABLE IF NOT EXISTS`. A
 * script in the event (`ResourceProperties.Sql` or `{"sql": "..."}`) runs last. It is rejected unless `sqlFromEvent` is true or
 * LAMBDA_INBOX_SQL_SHA256 is its hash. Scripts wait up to 10 seconds for a lock, unless they set `lock_timeout`.
 *
 * The handler fails if its network has no route to a destination in LAMBDA_INBOX_PUBLISH_TO.
 */
export function migrateHandler(options?: MigrateOptions): Handler<MigrateAnswer | undefined>;
