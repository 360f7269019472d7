/** A handler for Lambda. It stops shortly before the time of `context` is up, or after a minute if there is no context. */
export type Handler<Answer> = (event?: unknown, context?: { getRemainingTimeInMillis?(): number }) => Promise<Answer>;

/** Each option wins over its variable. A time is a text such as `28d` or `1d 12h`. */
export interface PruneOptions {
  /** The consumers whose keys and failures are deleted. Required, or LAMBDA_INBOX_PRUNE_CONSUMERS. */
  consumers?: readonly string[] | undefined;
  /** How long keys are kept, plus 12 hours. Required, or LAMBDA_INBOX_RETENTION. */
  retention?: string | undefined;
  /**
   * How long a message can come again: its time in the queue or stream, plus that among the dead letters. A shorter `retention` is
   * refused. Required, or LAMBDA_INBOX_SOURCE_RETENTION.
   */
  sourceRetention?: string | undefined;
  /** How long failures are kept. The default is LAMBDA_INBOX_FAILURE_RETENTION, or `30d`. */
  failureRetention?: string | undefined;
  /** How long the outbox keeps sent messages, whoever published them. The default is LAMBDA_INBOX_OUTBOX_RETENTION, or `7d`. */
  outboxRetention?: string | undefined;
  /** The ARNs of the queues and topics whose messages this function sends. The default is LAMBDA_INBOX_PUBLISH_TO, or none. */
  publishTo?: readonly string[] | undefined;
}

export interface PruneAnswer {
  /** How many keys, failures and sent messages were deleted, or would be in a dry run. */
  rows: number;
  /** Whether all that was due is gone. If not, the next run goes on. */
  finished: boolean;
  stopped: 'deadline' | 'another_runner' | 'locked' | null;
  dry_run: boolean;
  /** Only in a dry run: the retention in effect, from the option or the variable. */
  retention_seconds?: number;
  /** The age of these consumers' oldest key. */
  oldest_seconds: number | null;
  /** Those of its consumers that have keys. */
  consumers_with_keys?: string[];
  warnings: string[];
}

export interface OutboxAnswer {
  /** How many messages this run has sent. */
  sent: number;
  /** How many messages of the whole outbox wait for a person. */
  parked: number;
  /** The age of the oldest unsent message in the whole outbox, or 0. */
  oldest_seconds: number;
}

export interface MigrateOptions {
  /** Your own script. An error names its line. */
  sql?: string | undefined;
  /** With false, an event that has SQL is refused. The default is true: whoever may invoke the function can run SQL as the owner. */
  sqlFromEvent?: boolean | undefined;
}

export interface MigrateAnswer {
  schema: string;
  /** The version of the tables before, or 0 if there were none. */
  before: number;
  after: number;
  /** The roles of LAMBDA_INBOX_CONSUMER_ROLES, which now have a consumer's rights. */
  roles: string[];
  /** What a person must still do: on Citus, run citus_two_phase.sql. */
  warning?: string;
  /** Only Rust's function makes the time-ordered layout and its partitions. */
  layout: 'keyed';
  partitions_created: [];
}

/**
 * Returns the handler for a schedule. It deletes old keys, sends what is left in the outbox, and writes the metrics for the alarms.
 * The event `{"relay": {}}` only sends, and `{"dry_run": true}` only counts. If one part fails, the other still runs, and then the
 * handler throws.
 *
 * It connects with your pg or postgres.js, by DATABASE_URL or the LAMBDA_INBOX_DB_ variables.
 */
export function pruneHandler(options?: PruneOptions): Handler<Partial<PruneAnswer> & { outbox?: OutboxAnswer }>;

/**
 * Returns the handler that creates or upgrades the tables. As a custom resource, it reports success or failure to CloudFormation, and
 * a Delete changes nothing. For any other event it returns its answer, or throws. It connects as `pruneHandler` does.
 *
 * `sql` is your own script. It runs after ours each time, in one transaction, so write `CREATE TABLE IF NOT EXISTS`. A script in the
 * event (`ResourceProperties.Sql`, or `{"sql": "..."}`) runs after that, unless `sqlFromEvent` is false.
 * A script waits 10 seconds for a lock, unless it sets `lock_timeout`.
 */
export function migrateHandler(options?: MigrateOptions): Handler<MigrateAnswer | undefined>;
